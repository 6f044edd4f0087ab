# Two nodes and a file share witness, so that either node can fail. Together they have three votes.
name: two-nodes-witness
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes:
  node1: {memory: 4GiB}
  node2: {memory: 4GiB}
quorum: {mode: NodeAndFileShareMajority, witness: {share: quorum1}}
