"""Changes the environment, the command, the files and the capabilities of a VM's program."""

import json
from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.container_image import ContainerImage, Program
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.program_files import ProgramFile
from protocol.records import to_plain

HELD_BYTES_MAX = 128 << 10
"""For the programs in a VM's checkpoints. Its row must fit into a copy of the database."""


@dataclass(frozen=True, slots=True)
class ProgramChange:
    """What is not named stays. An empty command and a removed variable return to the image's."""

    environment: tuple[tuple[str, str], ...] = ()
    removed_variables: tuple[str, ...] = ()
    command: tuple[str, ...] | None = None
    files: tuple[ProgramFile, ...] = ()
    removed_files: tuple[str, ...] = ()
    capabilities: tuple[str, ...] = ()
    removed_capabilities: tuple[str, ...] = ()
    defaults: ContainerImage | None = None
    """The converted image's, for a VM of 0.7.0, which has not stored them."""

    def describe(self) -> list[str]:
        """Name what changes, without the values, which may be secret."""
        parts = {
            "env": bool(self.environment or self.removed_variables),
            "command": self.command is not None,
            "files": bool(self.files or self.removed_files),
            "cap_add": bool(self.capabilities or self.removed_capabilities),
        }
        return [name for name, is_changed in parts.items() if is_changed]


def with_program_change(state: CoreState, vm: VmRow, change: ProgramChange) -> VmRow | Declined:
    """Return the changed VM. A change without effect is accepted in any state."""
    settings = " and ".join(change.describe())
    if vm.spec.program is None:
        message = f"VM {vm.name} runs no container image: leave out {settings}."
        return Declined(ErrorCode.BAD_GUEST, message)
    defaults = vm.spec.image_defaults or change.defaults
    try:
        program = _changed_program(vm.spec.program, change, defaults)
    except Refused as refused:
        return Declined(ErrorCode.BAD_GUEST, refused.message)
    kept = set(vm.spec.program.cap_add) - set(change.removed_capabilities)
    program = replace(program, cap_add=tuple(sorted({*kept, *change.capabilities})))
    files = {file.path: file for file in vm.spec.program_files}
    for path in change.removed_files:
        files.pop(path, None)
    files |= {file.path: file for file in change.files}
    spec = replace(vm.spec, program=program, program_files=tuple(files.values()))
    if spec == vm.spec:
        return vm
    changeable = preconditions.vm_to_change(state, vm.name, f"its {settings}")
    if isinstance(changeable, Declined):
        return changeable
    changed = replace(vm, spec=spec)
    return check_held_programs(changed) or changed


def check_held_programs(vm: VmRow) -> Declined | None:
    """Decline if the row could become too large, with any one of the checkpoints applied.

    A checkpoint takes room there only for a program or files that differ from the VM's.
    """
    specs = [vm.spec, *(checkpoint.spec for checkpoint in vm.checkpoints.tree.checkpoints)]
    programs = tuple(spec.program for spec in specs)
    files = tuple(spec.program_files for spec in specs)
    held = [to_plain(values) for values in (programs, files) if len(set(values)) > 1]
    if len(json.dumps(held)) <= HELD_BYTES_MAX:
        return None
    message = (
        f"VM {vm.name} and its checkpoints would hold more than {HELD_BYTES_MAX >> 10} KiB of "
        "differing files and variables: use smaller ones, or export and delete a checkpoint."
    )
    return Declined(ErrorCode.TOO_MANY_CHECKPOINTS, message, is_lab_limit=True)


def _changed_program(old: Program, change: ProgramChange, image: ContainerImage | None) -> Program:
    """Raises `Refused`."""
    if image is None:
        if change.command is not None or change.removed_variables:
            raise Refused(
                f"The VM is from hvlab 0.7.0, and the defaults of its image {old.image} are no "
                f"longer in the cache: run {advise('image convert', 'FILE')} with its file."
            )
        return ContainerImage(old, (), ()).program_with(dict(change.environment), ())
    kept = [
        entry
        for entry in old.environment
        if entry.partition("=")[0] not in change.removed_variables
    ]
    base = replace(image.program, environment=(*image.program.environment, *kept))
    command = old.arguments[len(base.arguments) :] if change.command is None else change.command
    return replace(image, program=base).program_with(dict(change.environment), command)
