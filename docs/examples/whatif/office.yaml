# A small cluster with faults to find. Its timers are short, so that a live lab answers in seconds.
name: office
personality: 2022
timing: {delay: 250ms, threshold: 10}
properties: {ResiliencyDefaultPeriod: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
  iscsi: {subnet: 10.0.8.0/24, role: None}
quorum: {witness: {share: quorum}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
isos: {'C:\ISO\setup.iso': [HV2]}
nodes:
  HV1: {memory: 96GiB}
  HV2: {memory: 64GiB}
  HV3: {memory: 64GiB}
vms:
  sql01: {memory: 56GiB, memory_in_use: 16MiB, node: HV1}
  web01: {memory: 8GiB, memory_in_use: 16MiB, node: HV1}
  web02: {memory: 16GiB, memory_in_use: 16MiB, node: HV2}
  app01: {memory: 8GiB, memory_in_use: 16MiB, node: HV2, iso: 'C:\ISO\setup.iso'}
  dc01: {memory: 16GiB, memory_in_use: 16MiB, node: HV3}
