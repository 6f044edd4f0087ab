"""VM processes, memory and files.

Start with registry.py, which executes the core's VM actions. A guest runs in a worker process
(worker.py) that is forked by fork_server.py and controlled through worker_handle.py and
control_block.py. The other modules handle disks, saved states, exports and storage migration.
"""
