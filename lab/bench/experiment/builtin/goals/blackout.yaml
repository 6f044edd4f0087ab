about: a guest that writes 20 MB/s over 64 MiB, vs. QEMU
fixed: {memory: 1GiB, workload: "uniform:rate=20MB/s,set=64MiB"}
cases:
  - {name: "hvlab, pre-copy", policy: downtime, downtime: 5ms}
  - {name: "QEMU plain, 5 ms, Linux", qemu: linux, downtime: 5ms}
  - {name: "QEMU plain, 5 ms", qemu: minimal, downtime: 5ms}
  - {name: QEMU plain, qemu: minimal}
