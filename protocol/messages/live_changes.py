"""Messages that change the specification of a running VM."""

from dataclasses import dataclass

from protocol.messages.header import Header
from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class ReconfigureVm(Header):
    """Apply `spec` to `vm`, if it runs at `epoch`. Repeated until the reply, `VmReconfigured`."""

    vm: VmName
    epoch: Epoch
    revision: int
    spec: VmSpec
    is_hot_plug: bool = False
    """The disks and the memory size change too. A failure is final, and has changed nothing."""

    old_name: VmName | None = None
    """The guest may still run under this name, at an earlier epoch."""


@dataclass(frozen=True, slots=True)
class VmReconfigured(Header):
    """The specification of `revision` is in effect, unless `reason` says why not."""

    vm: VmName
    epoch: Epoch
    revision: int
    reason: str = ""
