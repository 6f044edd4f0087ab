# Two nodes with a SAN: a disk witness, a shared volume and a spare disk. Two dedicated storage
# networks give each node two paths to each disk.
name: san-two-nodes
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.2.0/24, metric: 900}
  storage-a: {subnet: 10.0.8.0/24, role: None}
  storage-b: {subnet: 10.0.9.0/24, role: None}
nodes:
  node1: {memory: 4GiB}
  node2: {memory: 4GiB}
coordinator: {networks: [management, csv]}
quorum: {witness: {disk: quorum1}}
san:
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: data2, size: 1GiB}
    - {name: quorum1, size: 64MiB}
