"""Parses and validates topology files, the YAML descriptions of labs.

Start at `topology.py`, which has the root model and the parser. `networks.py`, `parts.py`, `san.py`
and `installation.py` define the sections, and `values.py` the scalar types. `checks.py` and
`wires.py` hold the cross-field checks, and `marked_yaml.py` supplies line numbers for errors.
"""
