"""Execution of the migration state machines' actions: connections, rounds and reservations.

Start with `source` and `target`. `dialer`, `acceptor` and `handshake` set up connections;
`dirty_pages` and `precopy` run the rounds.
"""
