# The demo's four nodes with a SAN and two shared volumes. Two storage networks give every node two
# paths to each disk. Of the four LUNs, two become volumes at startup and one is the witness.
name: san-four-nodes
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  storage-a: {subnet: 10.0.8.0/24, role: None}
  storage-b: {subnet: 10.0.9.0/24, role: None}
nodes:
  node1: {memory: 4GiB}
  node2: {memory: 4GiB}
  node3: {memory: 4GiB}
  node4: {memory: 4GiB}
coordinator: {networks: [management, migration, csv]}
quorum: {witness: {disk: quorum1}}
san:
  luns:
    - {name: data1, size: 2GiB, use: volume}
    - {name: data2, size: 2GiB, use: volume}
    - {name: data3, size: 1GiB}
    - {name: quorum1, size: 64MiB}
