"""Cluster membership: views, and adding, pausing, stopping and evicting nodes.

Start with `views.py`, which computes and commits views from the connectivity in `links.py`.
"""
