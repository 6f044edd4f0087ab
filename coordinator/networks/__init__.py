"""Cluster networks: roles, metrics, states, migration order, virtual switches, VM addresses.

Start with `networks.py`.
"""
