"""The coordinator's I/O layer.

Start with `driver`, which runs the core's state machine. `program` starts and stops the process,
and `api` serves HTTP.
"""
