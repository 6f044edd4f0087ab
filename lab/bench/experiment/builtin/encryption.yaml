about: plain and encrypted pages, unlimited and at 1 Gbit/s
fixed: {memory: 1GiB}
cases:
  - {name: in the clear}
  - {name: encrypted, encrypt: true}
  - {name: "in the clear, 2 streams", streams: 2}
  - {name: "encrypted, 2 streams", streams: 2, encrypt: true}
  - {name: "in the clear, 1 Gbit/s", link: 1Gbit/s}
  - {name: "encrypted, 1 Gbit/s", link: 1Gbit/s, encrypt: true}
