name: anti-affinity-conflict
personality: 2012
properties: {ClusterEnforcedAntiAffinity: 1}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes:
  hv1: {memory: 4GiB}
  hv2: {memory: 4GiB}
quorum: {witness: {share: witness}}
vms:
  dc01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1, group: {AntiAffinityClassNames: [dc]}}
  dc02: {memory: 1GiB, memory_in_use: 16MiB, node: hv2, group: {AntiAffinityClassNames: [dc]}}
