"""A simulated cluster that a topology describes. Start with `cluster.TopologyCluster`.

`api` runs the code that provisions a live lab in virtual time, and `model` says what of a topology
the simulation leaves out.
"""
