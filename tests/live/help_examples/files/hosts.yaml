name: site
networks:
  lan: {subnet: 10.0.1.0/24}
nodes: {node1: {}, node2: {}}
hosts:
  alpha: {addresses: [10.0.1.11], runs: [node1, coordinator]}
  beta: {addresses: [10.0.1.12], runs: [node2]}
