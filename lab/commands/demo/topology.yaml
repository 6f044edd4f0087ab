# The lab of `hvlab demo`: the built-in topology `demo`, with a shared volume and breakable links.
name: demo
relay: true
networks:
  management:  # slow, so that a migration saturates it on any machine
    subnet: 10.0.1.0/24
    gateway: true
    rate: 100Mbit/s
    classes:
      heartbeat: {priority: 7}
      management: {priority: 5}
      csv: {priority: 5}
      client: {priority: 4}
      migration: {priority: 1}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 4GiB, switches: [external]}
  node2: {memory: 4GiB, switches: [external]}
  node3: {memory: 4GiB, switches: [external]}
  node4: {memory: 4GiB, switches: [external]}
san:
  luns: [{name: data1, size: 256MiB, use: volume}]
