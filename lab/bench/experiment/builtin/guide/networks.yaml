about: >-
  An idle VM of 16 MiB migrates over 200 Mbit/s, while clients offer 140 Mbit/s: in the same queue,
  with a higher priority, or on another network.
topology: |
  name: networks
  networks:
    management: {subnet: 10.0.1.0/24, gateway: true}
    shared: {subnet: 10.0.2.0/24, rate: 200Mbit/s}
    dedicated: {subnet: 10.0.3.0/24, rate: 200Mbit/s}
    prioritised:
      subnet: 10.0.4.0/24
      rate: 200Mbit/s
      classes:
        heartbeat: {priority: 7}
        client: {priority: 4}
        migration: {priority: 1}
  nodes: {node1: {}, node2: {}}
fixed: {memory: 16MiB, streams: 1, competing_traffic: 140Mbit/s}
cases:
  - {name: shared, migration_network: shared}
  - {name: prioritised, migration_network: prioritised}
  - {name: dedicated, migration_network: dedicated, competing_network: shared}
baseline: dedicated
plots:
  - {x: case, y: copy_s}
  - {x: case, y: competing_share}
