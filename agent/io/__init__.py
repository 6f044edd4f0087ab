"""The agent's top-level I/O layer: process startup, clock, log and state folder.

Start with `program`, which builds the process, and `driver`, which executes the core's actions.
"""
