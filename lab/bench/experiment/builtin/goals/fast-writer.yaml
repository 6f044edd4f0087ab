about: a guest that writes 1 GB/s over 512 MiB
fixed: {memory: 1GiB, workload: "uniform:rate=1GB/s,set=512MiB"}
cases:
  - {name: no checksums, policy: downtime, downtime: 15ms, checksum: false}
