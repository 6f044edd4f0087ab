"""Recognise a disk witness by its first blocks.

Storage needs only this much of the format, to classify disks. `agent.witness.lun_layout` has the
rest.
"""

MAGIC = b"HVLABWTN"
SLOT_BYTES = 32 * 1024


def is_witness(head: bytes) -> bool:
    """Return whether a disk that starts with `head` is or was a witness."""
    return any(head[at : at + len(MAGIC)] == MAGIC for at in (0, SLOT_BYTES))
