about: one compression thread per stream, without a rate limit
fixed: {memory: 1GiB, fill: text}
cases:
  - {name: "off"}
  - {name: "zstd 1, 1 stream", compress: zstd, streams: 1}
  - {name: "zstd 1, 2 streams", compress: zstd, streams: 2}
  - {name: "zstd 1, 4 streams", compress: zstd, streams: 4}
