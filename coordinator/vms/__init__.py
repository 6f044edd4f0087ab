"""A VM's life: the plans that create, start, stop, save, change, export and delete it.

Start with `lifecycle.py` for the plans, and with `reconciler.py`, which drives each VM towards its
desired state. Where a VM runs is decided in `groups/`, and its files are in `storage/vm/`.
"""
