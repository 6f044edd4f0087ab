"""Actions that the target's state machine returns for the I/O layer to execute."""

from dataclasses import dataclass
from typing import TypeAlias

from protocol.iscsi.pdus import Pdu
from protocol.iscsi.responses import DataIn
from san.medium import MediumOperation
from san.nexus import Nexus


@dataclass(frozen=True, slots=True)
class Send:
    connection: int
    pdu: Pdu


@dataclass(frozen=True, slots=True)
class SendData:
    """Send consecutive Data-In PDUs of one read in a single socket write."""

    connection: int
    pdus: tuple[DataIn, ...]


@dataclass(frozen=True, slots=True)
class BeginFullFeature:
    """Enter the full feature phase: all later PDUs use these digest settings."""

    connection: int
    header_digest: bool
    data_digest: bool
    receive_bytes_max: int


@dataclass(frozen=True, slots=True)
class Close:
    """Close the connection after sending all queued PDUs."""

    connection: int
    reason: str


@dataclass(frozen=True, slots=True)
class RunOperation:
    """Run an operation on the medium and report the result, even if the initiator has gone."""

    work: int
    connection: int
    lun: int
    operation: MediumOperation
    nexus: Nexus


@dataclass(frozen=True, slots=True)
class Log:
    """Write a log entry. `what` is the event name in kebab-case."""

    what: str
    about: tuple[tuple[str, object], ...]


Action: TypeAlias = Send | SendData | BeginFullFeature | Close | RunOperation | Log
