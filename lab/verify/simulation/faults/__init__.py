"""Faults that can be injected into a simulated cluster.

Start at `catalog`, which defines the `Fault` protocol and lists the faults by name.
"""
