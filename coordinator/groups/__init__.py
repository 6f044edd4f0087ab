"""VM groups and resources: lifecycle, placement, health checks, restart and failover.

Start with `reconciler.py`, which drives each VM towards its desired state, and `ownership.py`,
which has the rule that a VM has at most one owner.
"""
