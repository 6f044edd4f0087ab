"""Bounded model checking of the real cores: every execution of a short scenario with up to N
faults.

Start at `world`, which defines a state, and `explorer`, the depth-first search. `stories` has the
scenarios, `deviations` the faults, `checker` the invariants and `fingerprint` the state hashing.
Run it with `python -m tests.rigs.sim.exploration.command`.
"""
