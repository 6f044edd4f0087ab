"""Keeps `python -m shell` working as an alias of `python -m cli`. The code is in cli/."""
