"""iSCSI (RFC 7143) at error recovery level 0, for both initiator and target, without I/O.

Start at `requests` and `responses`, which define the PDUs. `pdus` and `parser` encode and decode
them; `negotiation`, `text` and `chap` serve the login.
"""
