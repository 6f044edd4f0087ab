about: QEMU with the same memory content and an idle guest
fixed: {memory: 1GiB}
cases:
  - {name: "hvlab, 1 stream"}
  - {name: "hvlab, 2 streams", streams: 2}
  - {name: QEMU plain, qemu: minimal}
  - {name: QEMU multifd, qemu: minimal, streams: 2}
  - {name: "QEMU multifd, zstd", qemu: minimal, streams: 2, compress: zstd}
  - {name: QEMU post-copy, qemu: minimal, policy: post-copy}
