name: failed-witness
personality: 2008r2
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes:
  hv1: {memory: 4GiB}
  hv2: {memory: 4GiB}
quorum: {witness: {share: witness}}
vms:
  sql01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1}
