# The paper's figures 5 and 6 at 1/32 of the size: see docs/reference/experiments.md.
# The downtime target is out of reach, because Xen has none.
about: Pages sent by pre-copy and post-copy, after Hines and Gopalan, VEE 2009
fixed:
  memory: 64MiB
  link: 1Gbit/s
  workload: "sweep:rate={writes},set={set}"
  downtime: 1ms
factors:
  policy: [2008r2, "post-copy:rounds=0"]
  set: [4MiB, 8MiB, 16MiB]
  writes: [10MB/s, 50MB/s, 100MB/s, 300MB/s]
plots:
  - {x: writes, y: pages}
  - {x: writes, y: total_s}
  - {x: writes, y: blackout_s}
