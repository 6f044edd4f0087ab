name: cluster
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 1GiB}
  node2: {memory: 1GiB}
  node3: {memory: 1GiB}
vms:
  web01: {memory: 16MiB, node: node1}
