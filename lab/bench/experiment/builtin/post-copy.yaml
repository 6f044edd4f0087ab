about: pre-copy rounds before post-copy
fixed: {rate: 118MB/s, workload: "sweep:rate=300MB/s,set=128MiB"}
cases:
  - {name: "2008 R2: no post-copy"}
  - {name: after 1, policy: "post-copy:rounds=1"}
  - {name: after 2, policy: "post-copy:rounds=2"}
  - {name: after 5, policy: "post-copy:rounds=5"}
