"""The SAN: an iSCSI target that serves the shared disks, with SCSI persistent reservations.

Start at `core`, the state machine. `login` and `session` implement iSCSI, `tasks` orders and aborts
commands, and `logical_unit` and `reservations` implement SCSI. Sockets and files are in `io`.
"""
