"""Authentication with the cluster secret. See docs/concepts/security.md.

Start with io/authenticator.py, which programs use. secret.py derives the keys, datagrams.py
protects heartbeats, handshake.py and session.py protect TCP connections, and failures.py limits
what is logged and remembered about rejected peers.
"""
