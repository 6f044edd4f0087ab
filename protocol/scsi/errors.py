"""SCSI errors raised by the target and by the initiator."""

from protocol.errors import ClusterError, ProtocolError


class ReservationConflict(ClusterError):
    """A persistent reservation or a mismatched key denies the command to this nexus."""

    definite = True


class BadResponse(ProtocolError):
    """The target's response is malformed or does not match the command."""
