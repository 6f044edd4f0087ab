about: parallel connections
fixed: {memory: 1GiB}
cases:
  - {name: 1 stream, streams: 1}
  - {name: 2 streams, streams: 2}
  - {name: 4 streams, streams: 4}
