"""`make chaos-simulated`: random scenarios in simulation.

`generator.py` chooses the commands of `actions.py`, and `runs.py` runs and judges them.
"""
