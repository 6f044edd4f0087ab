"""The SAN's I/O layer: sockets, LUN files, the write log and the admin socket.

Start at `program`, which sets up the process, then `target`, which executes the core's actions.
"""
