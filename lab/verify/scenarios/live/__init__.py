"""The parts with which `judged` runs a script on real processes.

`lab.py` derives the topology, and `faults.py` and `operations.py` execute short verbs.
"""
