"""Orders that pause a guest or shut it down, and what its integration services report."""

import enum
from dataclasses import dataclass, field

from protocol.messages.header import Header
from protocol.names import Epoch, VmName


@dataclass(frozen=True, slots=True)
class PauseVm(Header):
    """Set or clear the hold `SUSPEND` of `vm`. The next `Pong` shows the result."""

    vm: VmName
    epoch: Epoch
    is_paused: bool


@dataclass(frozen=True, slots=True)
class ShutDownVm(Header):
    """Ask the guest to shut down, and resume it if it is paused. `VmStopped` follows if it does."""

    vm: VmName
    epoch: Epoch


class GuestHeartbeat(enum.Enum):
    """The state of a guest's heartbeat, by its name in Hyper-V."""

    OK = "Ok"
    NO_CONTACT = "NoContact"
    """The guest has sent no heartbeat since it booted."""

    LOST = "LostCommunication"


@dataclass(frozen=True, slots=True)
class GuestReport:
    """What a Linux guest's integration services last told its node."""

    heartbeat: GuestHeartbeat
    name: str = ""
    addresses: tuple[str, ...] = ()
    is_ready: bool | None = field(default=None, metadata={"optional": True})
    """As `agent/vm/qemu/integration.py` defines it. None if the guest is older than 0.7.0."""

    ports: tuple[int, ...] | None = field(default=None, metadata={"optional": True})
    """The ports that listen. None if it does not say."""


NO_CONTACT = GuestReport(GuestHeartbeat.NO_CONTACT)
