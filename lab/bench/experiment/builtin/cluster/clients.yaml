about: What do the clients of a working server feel in a live migration, a quick migration and a failover?
repeats: 5
fixed:
  memory: 64MiB
  disk: 16MiB
  workload: "service+hotspot:rate=20MB/s,set=8MiB+ledger:rate=100/s"
  clients: 4
  networks: {all: {rate: 1Gbit/s}}
factors:
  action: [live-migration, quick-migration, kill]
plots:
  - {x: action, y: client_wait_s}
  - {x: action, y: response_p50_s}
  - {x: action, y: response_p99_s}
  - {x: action, y: dropped_connections}
