about: bandwidth limits
fixed: {workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: 118 MB/s, rate: 118MB/s}
  - {name: 30 MB/s, rate: 30MB/s}
  - {name: 300 MB/s, rate: 300MB/s}
  - {name: 1000 MB/s, rate: 1000MB/s}
  - {name: no limit, rate: 0MB/s}
