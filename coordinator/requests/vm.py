"""What operators ask of single VMs, but for migrations."""

from dataclasses import dataclass

from protocol.names import Epoch, NodeName, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class CreateVm:
    """Add a VM with its group and two resources; `node` None leaves the choice to placement.

    Unless it is to be `local` its files go to a shared volume, where there is one: the one that is
    named, else the one with the most room. `disk`: of Available Storage, which is to belong to the
    group and carry the VM's files.
    """

    vm: VmName
    spec: VmSpec
    node: NodeName | None
    start: bool
    local: bool = False
    disk: str = ""


@dataclass(frozen=True, slots=True)
class DeleteVm:
    vm: VmName


@dataclass(frozen=True, slots=True)
class StartVm:
    vm: VmName


@dataclass(frozen=True, slots=True)
class StopVm:
    vm: VmName


@dataclass(frozen=True, slots=True)
class SaveVm:
    """Its memory goes into a file, and it goes on with that when it starts next."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class DiscardState:
    """The memory that was saved is given up."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class StopGroup:
    """Saved or turned off, as the OfflineAction of the group says."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class ExportVm:
    """All its files into a new folder in `folder`, as a node has that."""

    vm: VmName
    folder: str


@dataclass(frozen=True, slots=True)
class ImportVm:
    """A VM from the folder that an export has made. `saved`: it goes on with the memory that it
    left under this epoch, and with the `processor` that it had.
    """

    create: CreateVm
    folder: str
    processor: str = ""
    saved: Epoch | None = None


@dataclass(frozen=True, slots=True)
class CancelTransfer:
    """An export or import that is not over."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class SetCompatible:
    """Whether its guest uses only what all processors of a maker have."""

    vm: VmName
    compatible: bool


VmRequest = (
    CreateVm
    | DeleteVm
    | StartVm
    | StopVm
    | SaveVm
    | DiscardState
    | StopGroup
    | ExportVm
    | ImportVm
    | CancelTransfer
    | SetCompatible
)
