"""Formats API responses as tables, text and progress bars.

Start at `tables.py`, which has the shared helpers.
"""
