# The paper's figure 6 (SPECweb) at an eighth of the size: see docs/reference/experiments.md.
# The downtime target is out of reach, so that all rounds run.
about: Downtime against the number of pre-copy rounds, after Clark et al., NSDI 2005
fixed:
  memory: 64MiB
  workload: "uniform:rate=47MB/s,set=11MiB"
  policy: "2008r2:rounds={iterations}"
  downtime: 1ms
  clear_dirty: round
factors:
  link: [128Mbit/s, 256Mbit/s, 512Mbit/s]
  iterations: [1, 2, 3, 4]
plots:
  - {x: iterations, y: blackout_s}
  - {x: iterations, y: pages}
