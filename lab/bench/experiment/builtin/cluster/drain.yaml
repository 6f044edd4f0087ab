about: How long does a drain take, against the number of VMs and of simultaneous migrations?
fixed:
  action: drain
  memory: 64MiB
  disk: 16MiB
  link: 1Gbit/s
factors:
  MigrationsPerNode: [1, 2]
  vms: [2, 4, 8]
plots: {x: vms, y: total_s}
