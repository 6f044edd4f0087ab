"""I/O for several coordinators on etcd. Start with `role.py`, the leader/follower switch."""
