"""The lifecycle of the VMs on a node: start, stop, save, export and storage migration.

Start with registry.py, which tracks VMs and their epochs. holds.py decides when a guest may run.
The modules here perform no I/O; io/ manages memory, worker processes and files.
"""
