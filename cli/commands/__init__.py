"""The commands that use a cluster's API, with one module for each command group.

Each module's `add_to` registers Typer commands. A command parses its arguments and passes the
runner a coroutine that does all I/O through a `Session`. `status.py` is the shortest example.
"""
