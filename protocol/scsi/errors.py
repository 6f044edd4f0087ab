"""SCSI errors raised by the target and by the initiator."""

from typing import TYPE_CHECKING

from protocol.errors import ClusterError, ProtocolError

if TYPE_CHECKING:
    from protocol.scsi.sense import Sense


class IllegalRequest(ClusterError):
    """The command or its parameters are invalid. Nothing was done; `sense` gives the reason."""

    definite = True

    def __init__(self, sense: "Sense", message: str) -> None:
        super().__init__(message)
        self.sense = sense


class ReservationConflict(ClusterError):
    """A persistent reservation or a mismatched key denies the command to this nexus."""

    definite = True


class BadResponse(ProtocolError):
    """The target's response is malformed or does not match the command."""
