"""Checks that the cluster keeps its invariants, in virtual time and on real processes.

Start with `simulation/cluster.py` for simulated runs, and with `checker/` for run records.
"""
