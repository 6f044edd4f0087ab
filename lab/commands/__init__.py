"""The `hvlab` commands that need the lab's machine, such as up, fault, play, chaos and bench.

Each module's `add_to` registers its commands. Start at `labs.py`, which also has the shared
helpers. Slow imports are deferred into the commands, so that other commands start quickly.
"""
