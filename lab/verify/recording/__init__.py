"""Recorders that write the run record of a lab for `lab.verify.checker`.

Start with `live.py` for real processes or `simulated.py` for the simulation.
"""
