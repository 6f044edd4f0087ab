"""Post-copy I/O.

`source` keeps the connection and runs `page_server`; `target` handles page faults.
"""
