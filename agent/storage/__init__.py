"""Shared storage on a node: iSCSI disks, Cluster Shared Volumes (CSV) and virtual disks.

Start with `machine`, the state machine that turns the coordinator's storage orders into the actions
in `events`. `io.driver` executes them. The layers, from the bottom up:

* `iscsi`: the initiator, multipath and persistent reservations.
* `csvfs`: the journaled file system on a volume.
* `csv`: volume ownership, and direct or redirected I/O from each node.
* `vdisk`: the path from a guest's disk requests to its VHD.
"""
