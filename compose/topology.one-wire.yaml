# The same lab with all traffic on one gigabit network. Heartbeats have the highest priority, and
# migrations the lowest.
#
# After an edit, run docker compose up. It restarts the lab, and keeps the VMs and their disks.
name: containers
networks:
  lan:
    subnet: 10.0.1.0/24
    gateway: true
    rate: 1Gbit/s
    classes:
      heartbeat: {priority: 7, minimum: 2Mbit/s}
      storage: {priority: 5, minimum: 100Mbit/s}
      csv: {priority: 5, minimum: 100Mbit/s}
      client: {priority: 4, minimum: 50Mbit/s}
      management: {priority: 3, minimum: 10Mbit/s}
      migration: {priority: 1, minimum: 100Mbit/s}
nodes:
  node1: {memory: 2GiB, switches: [external]}
  node2: {memory: 2GiB, switches: [external]}
  node3: {memory: 2GiB, switches: [external]}
  node4: {memory: 2GiB, switches: [external]}
quorum: {witness: {disk: quorum1}}
san:
  networks: [lan]
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: data2, size: 512MiB}
    - {name: quorum1, size: 64MiB}
vms:
  web01: {memory: 128MiB, disk: 64MiB, node: node1, switch: external, workload: service}
  db01: {memory: 256MiB, disk: 64MiB, node: node2, workload: "ledger:rate=20/s"}
