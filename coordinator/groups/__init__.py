"""Where a VM's group runs: placement, ownership, health checks, restart and failover.

Start with `ownership.py`, which has the rule that a VM has at most one owner.
"""
