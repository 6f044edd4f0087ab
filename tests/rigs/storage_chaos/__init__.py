"""`make chaos-storage`: faults on shared storage, followed by a check of the disks.

`rounds.py` injects the faults, and `evidence.py` checks the SAN's log and the ledger entries on
disk.
"""
