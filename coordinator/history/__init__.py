"""Old migration records and events, which are only in the store: reading, counting, retention.

Start with `summary.py` for the row that lets a coordinator start without reading them, and
`io/housekeeper.py` for the leader's background work. `store/recent_attempts.py` has the part that
stays in memory.
"""
