repeats: 1
fixed: {memory: 16MiB}
factors:
  policy: [2008r2]
