"""In-memory state of node connectivity: connected agents, regroup and rejoin backoff.

Start with `agents.py`.
"""
