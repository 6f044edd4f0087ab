about: random memory at 1 Gbit/s, with and without compression
fixed: {memory: 1GiB, link: 1Gbit/s}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
