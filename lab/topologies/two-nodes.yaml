# The smallest cluster that can migrate: two nodes on one network. Quorum needs both votes, so when
# one node is down, the other's guests stop once its lease expires.
name: two-nodes
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 4GiB}
  node2: {memory: 4GiB}
