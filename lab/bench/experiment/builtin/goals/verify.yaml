about: streams, compression and deltas, with the slow full memory verification at switchover
fixed: {memory: 1GiB, verify: full, workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: "written, 2 streams", policy: downtime, downtime: 5ms, streams: 2}
  - {name: written and packed, policy: downtime, downtime: 5ms, compress: zstd}
  - {name: "written, deltas", policy: downtime, downtime: 5ms, delta: 64MiB}
  - {name: "zero pages, 2 streams", workload: idle, fill: zero, streams: 2}
  - {name: packed hard, workload: idle, fill: text, compress: zstd, level: 9}
