"""The record checker of `hvlab check`: evaluates invariants on a run record.

It imports no code of the programs that it checks. Start with `record.py` for the format and
`invariants.py` for the list of invariants and their rules.
"""
