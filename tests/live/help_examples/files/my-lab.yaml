name: my-lab
personality: 2022
properties: {AddEvictDelay: 0}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 1GiB, clock: 1.0}
  node2: {memory: 1GiB, clock: 1.0}
  node3: {memory: 1GiB, clock: 1.0}
  node4: {memory: 1GiB, clock: 1.0}
