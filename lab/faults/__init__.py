"""The catalogue of faults and their implementations for running labs.

Start with `catalog.py` for the names and `interface.py` for the life cycle of a fault: apply,
verify, heal and verify again. `live.py` maps the names to implementations.
"""
