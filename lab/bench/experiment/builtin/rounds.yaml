about: "when pre-copy stops: after ten rounds, or at a target downtime"
fixed: {rate: 118MB/s, workload: "uniform:rate=65MB/s,set=128MiB"}
cases:
  - {name: "2008 R2: ten rounds"}
  - {name: downtime 300 ms, policy: downtime, downtime: 300ms}
  - {name: downtime 100 ms, policy: downtime, downtime: 100ms}
  - {name: downtime 20 ms, policy: downtime, downtime: 20ms}
