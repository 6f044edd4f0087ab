about: A VM of 32 MiB writes to random pages while it migrates over 400 Mbit/s, or 48 MB/s.
fixed:
  memory: 32MiB
  link: 400Mbit/s
  workload: "uniform:rate={writes},set=30MiB"
  clear_dirty: round  # as theory assumes: a round sends every page that was written during the last
factors:
  writes: [2MB/s, 10MB/s, 20MB/s, 30MB/s]
plots: {x: writes, y: copy_s}
