"""The sockets for membership: TCP to the leader (control_link.py), UDP heartbeats
(heartbeat_socket.py).
"""
