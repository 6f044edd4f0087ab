about: An idle VM of 256 MiB migrates over an unlimited link, with and without TLS.
repeats: 6
fixed: {memory: 256MiB}
cases:
  - {name: unencrypted, encrypt: false}
  - {name: encrypted, encrypt: true}
plots: {x: case, y: copy_s}
