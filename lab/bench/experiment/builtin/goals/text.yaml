about: memory full of text at 1 Gbit/s, with and without compression
fixed: {memory: 1GiB, fill: text, link: 1Gbit/s}
cases:
  - {name: "off"}
  - {name: auto, compress: auto}
  - {name: "auto, 2 streams", compress: auto, streams: 2}
