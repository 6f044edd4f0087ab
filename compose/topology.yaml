# Four nodes as containers: a gigabit network each for management, live migration, CSV with
# heartbeats, and storage; a shared volume, a free disk, and the witness on a LUN.
#
# After an edit, run docker compose up. It restarts the lab, and keeps the VMs and their disks.
name: containers
networks:
  management: {subnet: 10.0.1.0/24, rate: 1Gbit/s, gateway: true}
  migration: {subnet: 10.0.2.0/24, rate: 1Gbit/s}
  csv: {subnet: 10.0.3.0/24, rate: 1Gbit/s, metric: 900}
  storage: {subnet: 10.0.8.0/24, rate: 1Gbit/s, role: None}
nodes:
  node1: {memory: 2GiB, switches: [external]}
  node2: {memory: 2GiB, switches: [external]}
  node3: {memory: 2GiB, switches: [external]}
  node4: {memory: 2GiB, switches: [external]}
coordinator: {networks: [management, migration, csv]}
quorum: {witness: {disk: quorum1}}
san:
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: data2, size: 512MiB}
    - {name: quorum1, size: 64MiB}
vms:
  web01: {memory: 128MiB, disk: 64MiB, node: node1, switch: external, workload: service}
  db01: {memory: 256MiB, disk: 64MiB, node: node2, workload: "ledger:rate=20/s"}
