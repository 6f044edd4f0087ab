# Four nodes on gigabit networks, with 10 Gbit/s for live migration. Only two nodes have the dmz
# switch, so a VM on that switch can move only between those two.
name: four-nodes
networks:
  management: {subnet: 10.0.1.0/24, gateway: true, rate: 1Gbit/s}
  migration: {subnet: 10.0.2.0/24, rate: 10Gbit/s}
  csv: {subnet: 10.0.3.0/24, metric: 900, rate: 1Gbit/s}
nodes:
  node1: {memory: 4GiB, switches: [external, dmz]}
  node2: {memory: 4GiB, switches: [external, dmz]}
  node3: {memory: 4GiB, switches: [external]}
  node4: {memory: 4GiB, switches: [external]}
quorum: {witness: {share: quorum1}}
