about: What does a guest that writes to its disk suffer, with direct and with redirected I/O?
fixed:
  memory: 16MiB
  disk: 16MiB
  workload: "ledger:rate=1000/s,entry=4096"
  duration: 3s
factors:
  redirected: [false, true]
  action: [none, live-migration, volume-move]
plots: [{x: action, y: disk_stall_s}, {x: action, y: disk_latency_s}, {x: action, y: disk_bytes_per_s}]
