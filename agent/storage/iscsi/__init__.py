"""The iSCSI initiator: sessions, multipath and persistent reservation keys.

Start with `initiator`, the state machine of one session, which uses `login` and `tasks`.
`multipath` selects paths and `registration` keeps the node's key registered on each. `commands`
builds SCSI commands and `exchange` sequences them. The sockets are in `io`.
"""
