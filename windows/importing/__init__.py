"""Imports a real cluster: a script collects its configuration, which then becomes a topology.

`collect.ps1` runs on the cluster, and `collected.py` reads its JSON. Start at `cluster.py`, which
converts it with a module for each kind of object. `report.py` lists what is lost on the way.
"""
