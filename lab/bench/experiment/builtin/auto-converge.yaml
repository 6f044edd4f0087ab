about: CPU throttling step sizes
fixed:
  name: "steps of {step}"
  policy: "auto-converge:step={step}"
  rate: 118MB/s
  workload: "sweep:rate=300MB/s,set=128MiB"
factors:
  step: [0.1, 0.05, 0.2, 0.4]
