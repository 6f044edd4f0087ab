"""Quorum: vote counting and assignment, witness arbitration, and forced quorum.

Start with `majority.py` for counting and `assignment.py` for the modes and dynamic quorum.
"""
