"""Measures a cluster: `experiment` runs experiment files, and the rest is `hvlab bench`.

Start reading at `parts`, the table of benchmarks. `guide` and `builtin` run built-in experiments.
`storage` has the two benchmarks that an experiment cannot express.
"""
