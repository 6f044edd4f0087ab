"""I/O helpers shared by all programs.

link.py carries messages over TCP and outbox.py queues them. threads.py and realtime.py keep latency
low during switchover. clock.py, kernel.py and unix_path.py wrap Linux facilities.
"""
