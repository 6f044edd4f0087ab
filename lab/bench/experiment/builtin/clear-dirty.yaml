# Unwritten pages are zero and cost nothing, and the downtime cannot be reached. Closer to the
# link's rate, the policy runs out of rounds before the dirty set settles.
about: "when dirty bits are cleared: the steady-state dirty set of a random writer"
fixed: {memory: 64MiB, workload: "uniform:rate=60MB/s,set=32MiB", fill: zero, downtime: 1ms}
factors:
  clear_dirty: [round, sent, peek]
cases:
  - {name: "{clear_dirty}, 1.3 times the wire", rate: 46153846B/s}
  - {name: "{clear_dirty}, 1.5 times the wire", rate: 40000000B/s}
  - {name: "{clear_dirty}, 2 times the wire", rate: 30000000B/s}
  - {name: "{clear_dirty}, 3 times the wire", rate: 20000000B/s}
