"""Shared set-up for tests of `lab/verify/checker/invariants.py`."""

NEVER = {"I14", "I15", "L7", "L8"}
