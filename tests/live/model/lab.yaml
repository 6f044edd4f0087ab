# The LUNs differ in size, by which the test finds each volume's image.
name: model
timing: {delay: 250ms, threshold: 5}
properties: {AddEvictDelay: 0}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1:
  node2:
  node3:
san:
  luns:
    - {name: d1, size: 32MiB, use: volume}
    - {name: d2, size: 33MiB, use: volume}
