about: delta cache sizes
fixed: {rate: 118MB/s, workload: "records:rate=500MB/s,set=32MiB"}
cases:
  - {name: no delta}
  - {name: 8 MiB, delta: 8MiB}
  - {name: 64 MiB, delta: 64MiB}
  - {name: 256 MiB, delta: 256MiB}
  - {name: "64 MiB, marks taken when sent", delta: 64MiB, clear_dirty: sent}
