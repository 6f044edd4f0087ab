about: the cost of compression on incompressible memory
fixed: {link: 1Gbit/s}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
  - {name: zstd 1, compress: zstd}
