about: batch checksums, and memory verification at switchover
fixed: {memory: 1GiB}
cases:
  - {name: no checksum, checksum: false}
  - {name: checksum, checksum: true}
  - {name: "checksum, verify full", checksum: true, verify: full}
