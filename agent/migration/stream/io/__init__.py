"""Sockets and threads of the page streams, with optional TLS (`tls_*`).

Start with `sender` and `receiver`. `send_channel` sends one stream's share of a round.
"""
