"""The sockets and tasks of the iSCSI initiator.

Start with `lun`, the interface that the rest of the agent uses. `targets` keeps a `connection` to
each portal, and `device` implements one disk on top of them. `single_session` gives the disk
witness and validation their own sessions, and `content` probes and formats a disk.
"""
