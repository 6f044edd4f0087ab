about: post-copy of a guest that writes 20 MB/s over 64 MiB, vs. QEMU
fixed: {memory: 1GiB, workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: "hvlab, post-copy", policy: "post-copy:rounds=1", downtime: 1ms}
  - {name: QEMU post-copy, qemu: minimal, policy: post-copy}
  - {name: "QEMU post-copy, Linux", qemu: linux, policy: post-copy}
