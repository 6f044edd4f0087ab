"""The coordinator's persistent state: the store interface, row types and in-memory cache.

Start with `interface.py` for the transaction model and `rows.py` for the main rows. `cache.py`
mirrors the rows in memory, and `io/` has the SQLite and etcd backends.

Row field names are the stored format. Unknown keys are dropped silently on reading, so renaming a
field loses data.
"""
