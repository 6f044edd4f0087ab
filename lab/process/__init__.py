"""Process management: spawning, signals, /proc, the fork server, the watchdog and namespaces.

Start reading at `spawn`.
"""
