name: preempted-vm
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
  sql01: {memory: 3GiB, memory_in_use: 16MiB, node: hv1, group: {Priority: 3000}}
  test01: {memory: 2GiB, memory_in_use: 16MiB, node: hv2, disk: 64MiB, group: {Priority: 1000}}
