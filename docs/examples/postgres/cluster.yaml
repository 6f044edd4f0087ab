# Three nodes with a shared volume.
name: postgres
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
