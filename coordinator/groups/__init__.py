"""Where a VM's group runs: placement, ownership, health checks, restart and failover.

Start with `ownership.py`, which has the rule that a VM has at most one owner.
`placement_rules.py` lists what keeps a VM off a node, and `placement.py` applies that list.
"""
