about: What do clients feel in a live migration, a quick migration and a failover?
repeats: 5
fixed:
  memory: 64MiB
  disk: 16MiB
  clients: 4
factors:
  action: [live-migration, quick-migration, kill]
plots: [{x: action, y: client_wait_s}, {x: action, y: dropped_connections}]
