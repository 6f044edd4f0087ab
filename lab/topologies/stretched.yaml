# Two sites joined by a 1 Gbit/s WAN with 5 ms of delay each way. The witness and the coordinator
# are at neither site, so the surviving site keeps a majority.
name: stretched
timing: {delay: 1000ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
sites:
  east: {wan: {rate: 1Gbit/s, delay: 2.5ms, jitter: 200us}}
  west: {wan: {rate: 1Gbit/s, delay: 2.5ms, jitter: 200us}}
nodes:
  node1: {memory: 4GiB, site: east}
  node2: {memory: 4GiB, site: east}
  node3: {memory: 4GiB, site: west}
  node4: {memory: 4GiB, site: west}
quorum: {mode: NodeAndFileShareMajority, witness: {share: quorum1}}
