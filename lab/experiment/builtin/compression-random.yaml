about: the cost of compression on incompressible memory
fixed: {rate: 118MB/s}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
  - {name: zstd 1, compress: zstd}
