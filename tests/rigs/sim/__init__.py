"""Tests hvlab itself. Only commands and `python -m` entry points import this package.

`seeds`, `partitions` and `matrix` are the runs of `hvlab sim`, and `exploration` searches the
orderings of events.
"""
