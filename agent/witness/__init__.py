"""The quorum witness, as used by a node: a file share or a disk on the SAN.

Start with `record`, which defines the witness as a compare-and-swap register, and then `voter`, the
state machine that acquires, renews and releases its vote. `db_copy` keeps a copy of the cluster
database on a disk witness. The `lun_*` modules implement both on a SCSI disk, and `io` has the
folder implementations and the sessions.
"""
