"""The relay: a user-space proxy that applies rate limits, delay, loss and faults to lab traffic.

Start with `plan` for its addresses and `network` for the link model. `faults` maps injected faults
to paths, `client` sends requests to a running relay, and `io` holds the sockets.
"""
