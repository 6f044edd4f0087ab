about: QEMU with the same memory content and a guest that writes 20 MB/s over 64 MiB
fixed: {memory: 1GiB, workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: "hvlab, downtime 5 ms", policy: downtime, downtime: 5ms}
  - {name: "hvlab, post-copy", policy: "post-copy:rounds=1", downtime: 1ms}
  - {name: QEMU plain, qemu: minimal}
  - {name: QEMU multifd, qemu: minimal, streams: 2}
  - {name: "QEMU plain, 5 ms", qemu: minimal, downtime: 5ms}
  - {name: QEMU post-copy, qemu: minimal, policy: post-copy}
