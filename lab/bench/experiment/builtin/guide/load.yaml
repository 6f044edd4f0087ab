about: >-
  An idle VM of 128 MiB migrates over an unlimited link. Each node has one processor, and one of
  them shares it with busy processes.
repeats: 4
fixed: {memory: 128MiB}
cases:
  - {name: source, source_load: "{processes}"}
  - {name: target, target_load: "{processes}"}
factors:
  processes: [0, 2, 4]
baseline: {processes: 0}
plots: {x: processes, y: copy_s}
