"""Deterministic simulation: the real agent and coordinator cores in one thread, in virtual time.

Start at `cluster.SimCluster`, which connects the event loop (`world`), the network (`net`), the
store, the witnesses and the simulated processes (`agent`, `coordinator`). `cuts` cuts links,
`invariants` checks every event, and `storage` models shared disks.
"""
