about: How long is a VM down after its node dies, against the heartbeat settings?
warmup: 0
fixed:
  action: kill
  memory: 16MiB
  clients: 1
factors:
  SameSubnetDelay: [500, 1000]
  SameSubnetThreshold: [4, 6]
plots: [{x: SameSubnetThreshold, y: outage_s}, {x: SameSubnetThreshold, y: recovery_s}]
