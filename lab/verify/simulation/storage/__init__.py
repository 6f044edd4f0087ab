"""Simulated shared storage.

Start at `san` (the SCSI target) and `disks` (an agent's I/O layer for it). `volume_owners` and
`volume_clients` drive the real CSV state machines, and `ledger` is the guest workload that detects
lost writes.
"""
