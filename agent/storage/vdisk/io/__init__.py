"""Virtual disk I/O between a VM's worker process and the agent.

Start with `ring`, the shared memory between the two. `device` is the worker's side and `server` the
agent's. `mirror` duplicates writes during a storage migration, and `access_log` records completed
requests for the lab's checks.
"""
