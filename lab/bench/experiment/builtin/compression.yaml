about: zstd levels at 1 Gbit/s, with memory full of text and code
fixed: {link: 1Gbit/s, fill: text}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
  - {name: zstd 1, compress: zstd, level: 1}
  - {name: zstd 3, compress: zstd, level: 3}
  - {name: zstd 9, compress: zstd, level: 9}
