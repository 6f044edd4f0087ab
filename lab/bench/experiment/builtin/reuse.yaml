about: reuse of the memory image that the target cached from an earlier stay
fixed: {rate: 118MB/s, workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: all are sent}
  - {name: cached ones are not, reuse: true}
