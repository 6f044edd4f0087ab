"""Checks a cluster: runs faults against it, and judges what happened.

`recording/` writes the record of a run, and `checker/` checks its invariants. `scenarios/` plays
scripts of faults, on a live lab or in `simulation/`. `chaos/` draws them at random.
"""
