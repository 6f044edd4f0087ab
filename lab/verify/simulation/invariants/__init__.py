"""Invariant checks for the simulation.

Start at `checker.Checker`, which runs after every event and raises `votes.Violation`. Shared disks
are checked by `storage`.
"""
