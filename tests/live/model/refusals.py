"""The rule that a refused or failed command leaves lists, files and ledgers as they were."""

from collections.abc import Iterator
from dataclasses import dataclass

from protocol.vm_files import node_of, recorded_parent
from tests.live.model.checkpoints import written_file
from tests.live.model.file_names import ByPath, file_key, same_file, starts_with
from tests.live.model.lists import Row
from tests.live.model.luns import Ledger, is_disk
from tests.live.model.snapshots import EXPORTS, Snapshot

STATE_CODES = {
    "drain-failed",
    "failback-failed",
    "group-failed",
    "memory-lost",
    "moved-elsewhere",
    "resource-failed",
    "superseded",
    "vm-failed",
}
"""Errors that say that a request was accepted, and that something ended in another state."""

VM_MEASUREMENTS = {
    "attempt",
    "checkpoint_job",
    "dirty_bytes_per_s",
    "disk_io",
    "busy_processors",
    "epoch",
    "guest_addresses",
    "guest_contact",
    "ready",
    "guest_name",
    "heartbeat",
    "holds",
    "listening",
    "memory_assigned_bytes",
    "memory_demand_bytes",
    "memory_status",
    "power_state",
    "reason",
    "running",
    "shutdown_failure",
    "steps",
    "storage_move",
    "transfer",
    "uptime_s",
}
"""What nodes report, and the records of attempts. Every other field of a VM is compared."""

SCRIPTS_SPACE = "/script-files.new"
"""Stands for the files of scripts on a volume. It follows them with a delay."""

VM_STATE = {"configuration_state", "node", "paused", "processor", "saved", "state", "wish"}


@dataclass(frozen=True)
class Comparison:
    before: Snapshot
    after: Snapshot
    error_code: str = ""
    had_fault: bool = False
    """Whether the test killed a process during the command."""

    def differences(self) -> Iterator[str]:
        yield from _differences(self._listings(self.before), self._listings(self.after))
        yield from _differences(self._files(self.before), self._files(self.after))
        yield from self._changed_ledgers()

    @property
    def _is_disturbed(self) -> bool:
        return self.had_fault or self.before.lists.regime != self.after.lists.regime

    @property
    def _may_change_states(self) -> bool:
        return self._is_disturbed or self.error_code in STATE_CODES

    def _is_created(self, vm: str | None) -> bool:
        """Return whether the error is about the first start of a VM that the command created."""
        return self.error_code in STATE_CODES and vm not in (None, *self.before.lists.vms)

    def _is_on(self, vm: Row) -> bool:
        """Return whether the guest can have run between the two snapshots."""
        earlier = self.before.lists.vms.get(vm.name, vm)
        return earlier.wish == "on" or (self.error_code in STATE_CODES and vm.wish == "on")

    def _may_restart(self, vm: Row) -> bool:
        earlier = self.before.lists.vms.get(vm.name, vm)
        is_recovering = earlier.wish == "on" and earlier.state != "Online"
        return self._may_change_states or is_recovering or earlier.configuration_state == "Failed"

    def _listings(self, snapshot: Snapshot) -> dict[str, object]:
        lists = snapshot.lists
        values: dict[str, object] = {"the list of clustered disks": sorted(lists.disks)}
        for name, volume in lists.volumes.items():
            for field in ("disk", "disk_id", "maintenance", "redirected"):
                values[f"{field} of {name}"] = getattr(volume, field)
        if not self._may_change_states:
            values |= {f"state of {name}": node.state for name, node in lists.nodes.items()}
        for at, vhd in lists.vhds.items():
            if not (self._is_created(vhd.vm) or self.after.lists.is_evicted(at)):
                values[f"the row of {at}"] = vars(vhd)
        for name, vm in lists.vms.items():
            if not self._is_created(name):
                values |= {f"{field} of VM {name}": value for field, value in self._fields(vm)}
        return values

    def _fields(self, vm: Row) -> Iterator[tuple[str, object]]:
        may_restart = self._may_restart(vm)
        for field, value in vars(vm).items():
            if field == "adapters" and may_restart:  # the first start assigns the MAC addresses
                yield field, [{**adapter, "mac": None} for adapter in value]
            elif field not in VM_MEASUREMENTS and not (may_restart and field in VM_STATE):
                yield field, value

    def _files(self, snapshot: Snapshot) -> dict[str, object]:
        in_use = tuple(self._paths_in_use())
        # An earlier change of a VM that is off reaches its configuration at the files' next use.
        caught_up = self.after.current_configurations - self.before.current_configurations
        values: dict[str, object] = {}
        for at, fingerprint in snapshot.fingerprints.items():
            if file_key(at) in caught_up or at.endswith(SCRIPTS_SPACE):
                continue
            if recorded_parent(at):  # only a pointer to a child, which is checked when it is used
                continue
            if starts_with(at, *in_use) or self._is_leftover(at) or self._is_created_late(at):
                continue
            if isinstance(tree := snapshot.files.get(at), dict):  # a failed job uses up a revision
                values |= {
                    f"{key} in {at}": tree[key] for key in tree.keys() - {"format", "revision"}
                }
            else:
                values[f"the file {at}"] = fingerprint
        return values

    def _paths_in_use(self) -> Iterator[str]:
        """Yield the files and folders that guests and merges write. Their ledgers are compared."""
        for name, vm in self.after.lists.vms.items():
            folder, disks = _folder(vm), self.after.lists.disks_of(name)
            if name in self.before.merging:
                yield from (f"{folder}/checkpoints/", *disks)
            if not self._is_on(vm):
                continue
            yield from (written_file(vm, disk, self.before.files) for disk in vm.disks)
            if self._may_restart(vm):
                earlier = self.before.lists.vms.get(name, vm)
                yield from (f"{folder}/saved/", f"{_folder(earlier)}/saved/")
                yield f"{folder}/{vm.folder}.json"

    def _is_created_late(self, at: str) -> bool:
        """`vm create --off` and `add-disk` list their files at once. The first use creates them."""
        lists = self.before.lists
        if at in self.before.fingerprints:
            return False
        if at in lists.vhds:
            return self.after.files[at] == self.before.files.get(lists.vhds[at].parent or "")
        return any(same_file(at, f"{_folder(vm)}/{vm.folder}.json") for vm in lists.vms.values())

    def _is_leftover(self, at: str) -> bool:
        """Return whether a file awaits a clean-up that is not this command's to finish."""
        lists = self.before.lists
        if at not in self.before.fingerprints:  # a dead node cannot remove what it had begun
            is_on_dead_node = node_of(at) is not None and not self.after.lists.is_in_service(at)
            return self._is_disturbed and (is_on_dead_node or "/.hvlab-export-" in at)
        if at in self.after.fingerprints or at in lists.vhds or at.startswith(f"{EXPORTS}/"):
            return False
        return not any(starts_with(at, *_own_paths(vm)) for vm in lists.vms.values())

    def _changed_ledgers(self) -> Iterator[str]:
        lists = self.after.lists
        writers = ByPath(
            (at, vm)
            for name, vm in lists.vms.items()
            if self._is_on(vm)
            for at in lists.disks_of(name)
        )
        for at, old in self.before.files.items():
            is_checkpoint = isinstance(old, list)
            if not (is_checkpoint or (is_disk(at) and at in self.before.lists.vhds)):
                continue
            new = self.after.files.get(at)
            if at not in self.after.files:
                yield f"{at} is gone"
            elif new != old and not (at in writers and _is_written_by(writers[at], old, new)):
                yield f"{at} held {old}, but holds {new}"


def _is_written_by(vm: Row, old: Ledger | None, new: Ledger | None) -> bool:
    """A guest continues its own ledger, and overwrites any other."""
    return old is None or old.seed != vm.seed or (new is not None and new.continues(old))


def _folder(vm: Row) -> str:
    return f"{vm.home or vm.node}/{vm.folder}"


def _own_paths(vm: Row) -> tuple[str, ...]:
    names = [f"{vm.folder}.json", "checkpoints/", *(["saved/"] if vm.saved else [])]
    return tuple(f"{_folder(vm)}/{name}" for name in names)


def _differences(before: dict[str, object], after: dict[str, object]) -> Iterator[str]:
    for key in sorted(before.keys() | after.keys()):
        old, new = before.get(key, "absent"), after.get(key, "absent")
        if old != new:
            yield f"{key} was {old}, but is {new}"
