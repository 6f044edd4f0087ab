# Four nodes with four gigabit adapters each, and a SAN. As in the live migration guide, the
# adapters carry management, live migration, CSV with heartbeats, and client traffic to the VMs.
name: four-adapters
networks:
  management: {subnet: 10.0.1.0/24, gateway: true, role: Cluster, rate: 1Gbit/s}
  migration: {subnet: 10.0.2.0/24, rate: 1Gbit/s}
  csv: {subnet: 10.0.3.0/24, metric: 900, rate: 1Gbit/s}
  vm-network: {subnet: 10.0.4.0/24, role: ClusterAndClient, rate: 1Gbit/s}
nodes:
  server1: {memory: 4GiB, switches: [external]}
  server2: {memory: 4GiB, switches: [external], edition: Datacenter Core}
  server3: {memory: 4GiB, switches: [external]}
  server4: {memory: 4GiB, switches: [external], edition: Datacenter Core}
quorum: {witness: {disk: quorum1}}
san:
  networks: [csv]
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: quorum1, size: 64MiB}
