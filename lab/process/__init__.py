"""Process management: spawning, signals, /proc, the fork server and the reaper.

Start reading at `spawn`.
"""
