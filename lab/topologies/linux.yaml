# Three nodes with a shared volume, and a Linux VM with a disk on it. It needs QEMU. Log in with
# hvlab vm ssh web01.
name: linux
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 2GiB}
  node2: {memory: 2GiB}
  node3: {memory: 2GiB}
san:
  luns:
    - {name: data1, size: 4GiB, use: volume}
vms:
  web01: {guest: linux, memory: 256MiB, node: node1, disk: 256MiB}
