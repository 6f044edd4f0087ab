"""Tests hvlab's cores in the simulation of `lab/verify/simulation`.

`seeds`, `partitions` and `matrix` are the runs of `make sim`, and `exploration` searches the
orderings of events for `make explore`. `faults` and `invariants` add those that only they need.
"""
