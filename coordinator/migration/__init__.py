"""The coordinator's side of live migration.

Start with `machine`, the state machine of one attempt. `orchestrator` drives it, `attempts` has its
transactions, and `admission` checks whether it may start. `queue`, `draining` and `failback` decide
when migrations start. `estimates`, `history` and `predictions` predict their cost.
"""
