# Sixteen nodes, for larger drains, placements and regroups. Uses about 4 GB of memory when idle.
#
# After an edit, run docker compose up. It restarts the lab, and keeps the VMs and their disks.
name: containers
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 1GiB, switches: [external]}
  node2: {memory: 1GiB, switches: [external]}
  node3: {memory: 1GiB, switches: [external]}
  node4: {memory: 1GiB, switches: [external]}
  node5: {memory: 1GiB, switches: [external]}
  node6: {memory: 1GiB, switches: [external]}
  node7: {memory: 1GiB, switches: [external]}
  node8: {memory: 1GiB, switches: [external]}
  node9: {memory: 1GiB, switches: [external]}
  node10: {memory: 1GiB, switches: [external]}
  node11: {memory: 1GiB, switches: [external]}
  node12: {memory: 1GiB, switches: [external]}
  node13: {memory: 1GiB, switches: [external]}
  node14: {memory: 1GiB, switches: [external]}
  node15: {memory: 1GiB, switches: [external]}
  node16: {memory: 1GiB, switches: [external]}
coordinator: {networks: [management, migration, csv]}
quorum: {witness: {disk: quorum1}}
san:
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: quorum1, size: 64MiB}
vms:
  web01: {memory: 128MiB, disk: 64MiB, node: node1, switch: external, workload: service}
  db01: {memory: 256MiB, disk: 64MiB, node: node2, workload: "ledger:rate=20/s"}
