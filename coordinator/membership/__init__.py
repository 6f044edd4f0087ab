"""Cluster membership: views, and adding, pausing, stopping and evicting nodes."""
