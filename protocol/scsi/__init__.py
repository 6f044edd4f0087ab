"""SCSI commands, parameter data and sense data as dataclasses, with their wire encodings.

Start at `commands`; `cdbs` encodes and decodes them. `persistent` covers persistent reservations.
"""
