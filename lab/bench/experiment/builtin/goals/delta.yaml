# peek skips hot pages in round 0, so later rounds first send them whole.
about: hot pages of which 64 bytes change, over 1 Gbit/s
fixed: {memory: 1GiB, workload: "records:rate=500MB/s,set=32MiB", link: 1Gbit/s}
cases:
  - {name: delta, delta: 64MiB, clear_dirty: sent}
  - {name: "delta, peek", delta: 64MiB, clear_dirty: peek}
  - {name: no delta, clear_dirty: sent}
