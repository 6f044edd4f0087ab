# Sixteen nodes, for larger drains, placements and regroups. Uses about 4 GB of memory when idle.
name: containers
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 1GiB}
  node2: {memory: 1GiB}
  node3: {memory: 1GiB}
  node4: {memory: 1GiB}
  node5: {memory: 1GiB}
  node6: {memory: 1GiB}
  node7: {memory: 1GiB}
  node8: {memory: 1GiB}
  node9: {memory: 1GiB}
  node10: {memory: 1GiB}
  node11: {memory: 1GiB}
  node12: {memory: 1GiB}
  node13: {memory: 1GiB}
  node14: {memory: 1GiB}
  node15: {memory: 1GiB}
  node16: {memory: 1GiB}
coordinator: {networks: [management, migration, csv]}
quorum: {witness: {disk: quorum1}}
san:
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: quorum1, size: 64MiB}
vms:  # samples, created on the first start only
  web01: {memory: 128MiB, node: node1, workload: "hotspot:rate=2MB/s,set=8MiB"}
  db01: {memory: 256MiB, node: node2, workload: "hotspot:rate=8MB/s,set=32MiB"}
