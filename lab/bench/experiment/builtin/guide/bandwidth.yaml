about: An idle VM of 48 MiB migrates over links of four rates.
fixed: {memory: 48MiB}
factors:
  link: [250Mbit/s, 375Mbit/s, 600Mbit/s, 1Gbit/s]
plots: {x: link, y: copy_s}
