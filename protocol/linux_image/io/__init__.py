"""Holds the alias `cache.py`."""
