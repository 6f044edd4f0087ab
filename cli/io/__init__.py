"""The CLI's I/O: the HTTP client, the terminal and the event loop.

Start at `runner.py`, which runs a command.
"""
