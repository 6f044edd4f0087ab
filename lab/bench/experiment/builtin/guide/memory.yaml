about: An idle VM of 1 GiB, which uses a part of its memory, migrates over 500 Mbit/s.
fixed: {memory: 1GiB, link: 500Mbit/s}
factors:
  memory_in_use: [24MiB, 48MiB, 96MiB]
plots: {x: memory_in_use, y: copy_s}
