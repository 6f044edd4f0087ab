"""Transactions: how the core changes the store.

Start with `writer.py`, which defines plans and commits them by compare-and-swap. `state.py` is what
a plan may read, and `context.py` is what the core passes to its components. `operation.py` has the
base class of the plans for operator requests.
"""
