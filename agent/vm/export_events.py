"""Copying the files of a VM that is off: what the core wants done and hears of it."""

from dataclasses import dataclass

from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class CopyFiles:
    """Copy all files of the VM to `folder`, or from there if `inwards`. Ends in FilesCopied."""

    vm: VmName
    transfer: int
    epoch: Epoch
    spec: VmSpec
    folder: str
    inwards: bool


@dataclass(frozen=True, slots=True)
class StopCopying:
    """Its end is heard as that of any other."""

    vm: VmName
    transfer: int


@dataclass(frozen=True, slots=True)
class FilesCopying:
    """So much is there by now."""

    vm: VmName
    transfer: int
    copied_bytes: int
    total_bytes: int


@dataclass(frozen=True, slots=True)
class FilesCopied:
    """All of it is there, or, with a `reason`, nothing outside the cluster."""

    vm: VmName
    transfer: int
    reason: str = ""


TransferAction = CopyFiles | StopCopying
TransferEvent = FilesCopying | FilesCopied
