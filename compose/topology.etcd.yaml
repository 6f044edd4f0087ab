# Three coordinators that share an etcd cluster. If the leader fails, another takes over.
#
# After an edit, run docker compose up. It restarts the lab, and keeps the VMs and their disks.
name: containers
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes:
  node1: {memory: 2GiB, switches: [external]}
  node2: {memory: 2GiB, switches: [external]}
  node3: {memory: 2GiB, switches: [external]}
store: etcd
coordinators: 3
vms:
  web01: {memory: 128MiB, node: node1, switch: external, workload: service}
  db01: {memory: 256MiB, node: node2, workload: "hotspot:rate=8MB/s,set=32MiB"}
