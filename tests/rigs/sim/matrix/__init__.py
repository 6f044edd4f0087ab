"""The fault matrix of `sim --matrix`: every fault at every step and state of a migration.

`rows` defines the faults and `moments` the injection points. `cells` crosses them, `cell_runner`
runs one cell, and `running` and `report` run and present the whole matrix. Start at `cells`.
"""
