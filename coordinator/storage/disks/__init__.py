"""Clustered disks: ownership, registration keys, fencing and witness disks.

Start with `reconciler`. `states` has the state machine and `fencing` the safety rules.
"""
