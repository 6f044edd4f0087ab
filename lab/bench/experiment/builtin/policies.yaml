about: every policy with a guest that writes faster than the link
fixed: {name: "{policy}", rate: 118MB/s, workload: "sweep:rate=300MB/s,set=128MiB"}
factors:
  policy: [2008r2, clark, auto-converge, ramp, post-copy]
