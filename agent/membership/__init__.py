"""The agent's side of cluster membership: heartbeats, leases, views and finding the leader.

Start with heartbeat.py and lease.py, which decide how long the node may run guests. views.py and
restart_wait.py delay view changes until old lease grants have expired. authority.py rejects stale
orders, and leader_discovery.py paces connection attempts.
"""
