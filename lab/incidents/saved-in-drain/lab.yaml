name: saved-in-drain
personality: 2012
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes:
  hv1: {memory: 4GiB}
  hv2: {memory: 4GiB}
san: {luns: [{name: data, size: 512MiB, use: volume}]}
quorum: {witness: {share: witness}}
vms:
  test01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1, disk: 64MiB, group: {Priority: 1000}}
