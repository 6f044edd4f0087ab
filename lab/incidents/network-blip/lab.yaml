name: network-blip
personality: 2012
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes:
  hv1: {memory: 4GiB}
  hv2: {memory: 4GiB}
  hv3: {memory: 4GiB}
vms:
  sql01: {memory: 1GiB, memory_in_use: 16MiB, node: hv1, group: {PreferredOwners: [hv1, hv2]}}
