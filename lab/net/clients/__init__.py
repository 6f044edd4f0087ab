"""Test clients for VMs that run the `service` workload. They measure the gaps in service during a
migration.

Start at `clients.py`, which has the TCP client and the request loop. `datagrams.py` is the UDP
client, `dialects.py` the request formats, and `access.py` finds the route to a VM. `probe.py` is
the client whose replies the console draws.
"""
