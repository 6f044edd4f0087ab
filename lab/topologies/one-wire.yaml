# All traffic on one gigabit network, shared by traffic classes. A single network is not
# recommended; here heartbeats have top priority and a guaranteed rate, and migrations use the rest.
name: one-wire
networks:
  lan:
    subnet: 10.0.1.0/24
    gateway: true
    rate: 1Gbit/s
    classes:
      heartbeat: {priority: 7, minimum: 2Mbit/s}
      storage: {priority: 5, minimum: 100Mbit/s}
      csv: {priority: 5, minimum: 100Mbit/s}
      client: {priority: 4, minimum: 50Mbit/s}
      management: {priority: 3, minimum: 10Mbit/s}
      migration: {priority: 1, minimum: 100Mbit/s}
nodes:
  node1: {memory: 4GiB}
  node2: {memory: 4GiB}
  node3: {memory: 4GiB}
  node4: {memory: 4GiB}
