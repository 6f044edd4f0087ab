name: iso-blocks-drain
personality: 2012r2
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes:
  hv1: {memory: 4GiB}
  hv2: {memory: 4GiB}
quorum: {witness: {share: witness}}
isos: {'C:\ISO\setup.iso': [hv1]}
vms:
  app01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1, iso: 'C:\ISO\setup.iso'}
  web01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1}
