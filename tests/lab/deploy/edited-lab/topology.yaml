name: edited
networks:
  management:
    subnet: 10.0.1.0/24
    gateway: true
nodes:
  node1:
    memory: 1GiB
  node2:
    memory: 1GiB
san:
  luns:
  - name: data1
    size: 4GiB
    use: volume
vms:
  app:
    memory: 8MiB
    node: node1
