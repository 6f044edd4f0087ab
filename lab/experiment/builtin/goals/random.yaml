about: random memory at 1 Gbit/s, with and without compression
fixed: {memory: 1GiB, rate: 118MB/s}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
