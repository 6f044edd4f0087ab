"""Input events of the target's state machine. The I/O layer assigns the `connection` numbers."""

from dataclasses import dataclass
from typing import TypeAlias

from protocol.iscsi.digests import Buffer
from protocol.iscsi.errors import IscsiError
from protocol.iscsi.pdus import Pdu
from san.medium import Failure


@dataclass(frozen=True, slots=True)
class ConnectionOpened:
    """A new connection.

    `challenge` is random bytes for CHAP; `address` is the portal it came through.
    """

    connection: int
    address: str
    challenge: bytes


@dataclass(frozen=True, slots=True)
class PduArrived:
    connection: int
    pdu: Pdu


@dataclass(frozen=True, slots=True)
class ParseFailed:
    """The received bytes are corrupt or not valid iSCSI."""

    connection: int
    error: IscsiError


@dataclass(frozen=True, slots=True)
class ConnectionLost:
    connection: int


@dataclass(frozen=True, slots=True)
class OperationDone:
    """A medium operation succeeded. `data` is the result of a read."""

    work: int
    data: Buffer | None = None


@dataclass(frozen=True, slots=True)
class OperationFailed:
    work: int
    failure: Failure
    block: int | None = None


@dataclass(frozen=True, slots=True)
class Tick:
    """A periodic tick that drives timeouts and pings."""


Event: TypeAlias = (
    ConnectionOpened
    | PduArrived
    | ParseFailed
    | ConnectionLost
    | OperationDone
    | OperationFailed
    | Tick
)
