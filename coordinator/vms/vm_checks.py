"""Checks of a new VM's name and specification, and the choice of its node."""

from coordinator import unemulated
from coordinator.groups.capacity import node_memory_bytes, offline_vms_hold_memory
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.create_request import CreateVm
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.names import (
    DEVICE_STATE_BYTES,
    PAGE_BYTES,
    LinuxGuest,
    NodeName,
    VmName,
    VmSpec,
)
from protocol.naming import (
    VM_NAME_HINT,
    is_vm_name,
    name_key,
    same_name,
    spellings,
)
from protocol.program_files import check_files
from protocol.units import exact_size
from protocol.vm_settings.adapter_list import check_adapters
from protocol.vm_settings.table import (
    GENERATED_SPEC_SETTINGS,
    LINUX_PROCESSORS_MAX,
    SETTINGS,
    StoredSettings,
    spec_values,
)
from protocol.workload import (
    BUILTIN_TRACES,
    LINUX_BYTES_MIN,
    LINUX_IMAGE_BYTES_MIN,
    LINUX_WORKLOAD,
    check_combined_memory,
    check_workload_disks,
)

OFF_VM_BYTES_MAX = 12 << 40
"""The most memory that an agent can give a guest."""

CORE_GROUPS = ("Cluster Group", "Available Storage")
"""Groups that every Windows cluster has."""


def check_vm_name(vm: VmName) -> Declined | None:
    if not is_vm_name(vm):
        return Declined(ErrorCode.BAD_NAME, f"Invalid VM name {vm!r}: {VM_NAME_HINT}.")
    if spellings(vm, CORE_GROUPS):
        message = f"Invalid VM name {vm!r}: it is reserved for a group of the cluster itself."
        return Declined(ErrorCode.BAD_NAME, message, is_lab_limit=True)
    return None


def check_name_free(
    state: CoreState, vm: VmName, other_than: str = "", remedy: str = "choose another name"
) -> Declined | None:
    """Decline a name that a VM has in any spelling, or that would give two resources one name."""

    def others_named(wanted: str) -> list[VmName]:
        return [name for name in state.cache.spellings_of(wanted) if name != other_than]

    if taken := others_named(vm):
        name, note = (vm, "") if vm in taken else (taken[0], " (names ignore case)")
        message = f"VM {name!r} already exists{note}: {remedy}."
        return Declined(ErrorCode.VM_EXISTS, message, is_lab_limit=True)
    if renamed := state.cache.vm_index.by_old_name[name_key(vm)]:
        message = f"VM {vm!r} is still being renamed to {renamed[0].name!r}: wait, or {remedy}."
        return Declined(ErrorCode.VM_EXISTS, message, is_lab_limit=True)
    # "Virtual Machine Configuration x" is a resource of both "x" and "Configuration x".
    first, _, rest = vm.partition(" ")
    rivals = [f"Configuration {vm}", *([rest] if same_name(first, "Configuration") else [])]
    if taken := [name for rival in rivals for name in others_named(rival)]:
        message = (
            f"A resource of VM {vm!r} would have the same name as one of VM {taken[0]!r}: {remedy}."
        )
        return Declined(ErrorCode.VM_EXISTS, message, is_lab_limit=True)
    return None


def check_settings(spec: VmSpec, settings: StoredSettings) -> Declined | None:
    """Decline stored settings that contradict each other, or that the guest cannot have."""
    if spec.guest is not None and settings.processor_count > LINUX_PROCESSORS_MAX:
        message = (
            f"A Linux guest cannot have {settings.processor_count} processors: give it at most "
            f"{LINUX_PROCESSORS_MAX}."
        )
        return Declined(ErrorCode.BAD_SETTING, message, is_lab_limit=True)
    if settings.processor_reserve <= settings.processor_limit:
        return None
    message = (
        f"The processor reserve of {settings.processor_reserve} % is above the limit of "
        f"{settings.processor_limit} %: lower the reserve or raise the limit."
    )
    return Declined(ErrorCode.BAD_SETTING, message)


def check_emulated(vm: VmRow, old: VmRow | None = None) -> Declined | None:
    """Decline the settings of a new VM, or changes of `old`, that hvlab cannot apply."""
    values = vm.settings.values() | spec_values(vm.spec)
    before = None if old is None else old.settings.values() | spec_values(old.spec)
    return unemulated.check_values(SETTINGS, values, before, is_linux=vm.spec.guest is not None)


def check_spec(state: CoreState, spec: VmSpec, *, stays_off: bool = False) -> Declined | None:
    """Decline a specification that is invalid or too large for every node of the cluster.

    Where a VM that `stays_off` takes no memory, only its start compares it with the nodes.
    """
    size = spec.memory_bytes
    if size <= 0:
        message = f"A VM cannot have {size} bytes of memory: give it at least {PAGE_BYTES}."
        return Declined(ErrorCode.BAD_MEMORY, message)
    if size % PAGE_BYTES:
        below, above = size // PAGE_BYTES * PAGE_BYTES, -(-size // PAGE_BYTES) * PAGE_BYTES
        suggestion = f"use {below} or {above}" if below else "add a unit such as MiB"
        message = (
            f"A memory size of {size} {'byte' if size == 1 else 'bytes'} is not a multiple of the "
            f"page size, {PAGE_BYTES} bytes: {suggestion}."
        )
        return Declined(ErrorCode.BAD_MEMORY, message)
    if spec.booted_bytes < 0 or spec.booted_bytes % PAGE_BYTES:  # of an import
        message = f"Invalid memory size at boot {spec.booted_bytes}: expected whole pages."
        return Declined(ErrorCode.BAD_MEMORY, message)
    largest = max((node_memory_bytes(state, node) for node in state.cache.nodes), default=0)
    is_exempt = stays_off and size <= OFF_VM_BYTES_MAX and not offline_vms_hold_memory(state)
    if size > largest and not is_exempt:
        message = (
            f"No node has {exact_size(size)} of memory; the largest has {exact_size(largest)}: "
            "request at most that."
        )
        return Declined(ErrorCode.TOO_LARGE, message, is_lab_limit=True)
    for name, value in spec_values(spec, GENERATED_SPEC_SETTINGS).items():
        if not SETTINGS[name].accepts(value):
            message = f"Invalid {name} {value!r:.80}: expected {SETTINGS[name].expected}."
            return Declined(ErrorCode.BAD_SETTING, message)
    try:
        check_adapters(spec)
    except ValueError as invalid:
        return Declined(ErrorCode.BAD_ADAPTER, str(invalid))
    if spec.guest is not None:
        return _check_linux(spec, spec.guest)
    workload = spec.workload
    if workload.trace not in ("", *BUILTIN_TRACES) and not workload.trace.startswith("/"):
        message = (
            f"Invalid trace {workload.trace!r}: expected an absolute path on the nodes, or one of "
            f"{', '.join(BUILTIN_TRACES)}."
        )
        return Declined(ErrorCode.BAD_WORKLOAD, message)
    if workload.rate_bytes_per_s < 0 or not 0 <= workload.set_bytes <= size:
        message = (
            f"Invalid working set of {workload.set_bytes} bytes at {workload.rate_bytes_per_s} "
            f"bytes/s: the set must be 0 to {size} bytes (the VM's memory), and the rate 0 or "
            "more."
        )
        return Declined(ErrorCode.BAD_WORKLOAD, message)
    if error := check_combined_memory(workload, size):
        return Declined(ErrorCode.BAD_WORKLOAD, error, is_lab_limit=True)
    if error := check_workload_disks(workload, tuple(disk.size_bytes for disk in spec.disks)):
        return Declined(ErrorCode.NO_DISK, error, is_lab_limit=True)
    return None


def _check_linux(spec: VmSpec, guest: LinuxGuest) -> Declined | None:
    if spec.workload != LINUX_WORKLOAD:
        message = "A Linux guest runs its own programs: leave out the workload."
        return Declined(ErrorCode.BAD_GUEST, message)
    try:
        check_files(spec.program_files)
    except Refused as refused:
        return Declined(ErrorCode.BAD_GUEST, refused.message)
    if spec.memory_in_use:
        message = "A Linux guest decides how much memory it uses: leave out the memory in use."
        return Declined(ErrorCode.BAD_GUEST, message)
    if not 1 <= (count := spec.booted_processors) <= LINUX_PROCESSORS_MAX:  # of an import
        message = f"Invalid processor count {count}: expected 1 to {LINUX_PROCESSORS_MAX}."
        return Declined(ErrorCode.BAD_GUEST, message)
    if guest.boot == "disk" and (guest.kernel or guest.initrd or guest.append):
        message = "A guest that boots from its disk takes no kernel, initrd or kernel arguments."
        return Declined(ErrorCode.BAD_GUEST, message)
    paths = {"kernel": guest.kernel, "initrd": guest.initrd, "disk image": guest.disk_image}
    for kind, path in paths.items():
        if path and not (path.startswith("/") and path.isprintable()):
            message = f"Invalid {kind} {path!r}: expected an absolute path on the nodes."
            return Declined(ErrorCode.BAD_GUEST, message)
    if not guest.append.isprintable():
        message = f"Invalid kernel arguments {guest.append!r}: remove the control characters."
        return Declined(ErrorCode.BAD_GUEST, message)
    minimum = LINUX_IMAGE_BYTES_MIN if guest.uses_builtin_image else LINUX_BYTES_MIN
    if spec.memory_bytes < minimum or spec.memory_bytes % DEVICE_STATE_BYTES:
        message = (
            f"This Linux guest cannot have {exact_size(spec.memory_bytes)} of memory: give it a "
            f"whole number of MiB, and at least {exact_size(minimum)}."
        )
        return Declined(ErrorCode.BAD_MEMORY, message, is_lab_limit=True)
    return None


def node_for_new_vm(
    state: CoreState, body: CreateVm, disk: DiskRow | None = None
) -> NodeName | Declined:
    """Return the requested node or one chosen by placement. `disk` is the VM's dedicated disk."""
    vm = VmRow(
        body.vm,
        body.spec,
        owner=NodeName(""),
        on=body.start,
        clustered=body.clustered,
        settings=body.settings,
    )
    candidates = Candidates(state, vm, Arrival.NEW, disk=disk)
    if body.node is None and not body.start:
        # It needs its volumes only when it starts, but is best off on a node that reaches them.
        node = candidates.best_node(lambda node: requirements.has_access(state, node, body.spec))
        if node is not None:
            return node
    return candidates.choose(body.node)
