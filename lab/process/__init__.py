"""Process management: spawning, signals, /proc, the fork server and network namespaces.

Start reading at `spawn`.
"""
