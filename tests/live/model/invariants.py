"""What must hold after every step. Each function yields the violations that it finds."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.live.model.checkpoints import written_file
from tests.live.model.file_names import ByPath, file_key, repeated, same_file, starts_with
from tests.live.model.lists import Lists
from tests.live.model.luns import Ledger, is_disk

Files = ByPath[Ledger | None]
"""The files on all volumes, by location."""


@dataclass
class Promises:
    """What the user may rely on, from earlier steps. An operation removes what it gives up."""

    ledgers: Files = field(default_factory=ByPath)
    """Each ledger, by the location at which it was last seen."""

    disks: set[str] = field(default_factory=set)
    """The listed disks that have a file, with or without a ledger."""

    vms: dict[float, Ledger | None] = field(default_factory=dict)
    """Each VM by `created_at`, which nothing changes, with the ledger that it must continue."""

    saved: set[float] = field(default_factory=set)
    """The VMs that have a saved state."""

    paused: dict[tuple[float, int], Ledger | None] = field(default_factory=dict)
    """The ledger of each paused VM, by `created_at` and epoch."""

    unread_nodes: set[str] = field(default_factory=set)
    """The nodes that have not been up since a restore. Removals wait for their drives."""

    def give_up(self, disks: list[str]) -> None:
        for at in disks:
            self.ledgers.pop(at, None)
        self.disks = {at for at in self.disks if not any(same_file(at, gone) for gone in disks)}

    def give_up_states_on(self, node: str, lists: Lists) -> None:
        """A state that was saved on a node's own storage leaves the cluster with the node."""
        self.saved -= {
            vm.created_at for vm in lists.vms.values() if vm.node == node and not vm.home
        }

    def record(self, lists: Lists, files: Files) -> None:
        """Promise what is there now.

        No storage move is open, so a guest would acknowledge every entry in a chain on its disk.
        """
        self.unread_nodes &= _absent_nodes(lists)
        self.ledgers = ByPath((at, files[at]) for at in _listed(self, lists) if files.get(at))
        self.disks = {at for at in lists.vhds if at in files}
        # A restored row may name a state on an evicted node's drive that was deleted since.
        self.saved = {
            vm.created_at
            for vm in lists.vms.values()
            if vm.saved and (vm.created_at in self.saved or not lists.is_evicted(vm.home or ""))
        }
        self.paused = {
            (vm.created_at, vm.epoch): _first_disk(lists, files, name)
            for name, vm in lists.vms.items()
            if vm.power_state == "Paused"
        }
        self.vms = {
            vm.created_at: self.vms.get(vm.created_at)
            or (_first_disk(lists, files, name) if vm.running else None)
            for name, vm in lists.vms.items()
        }


def _absent_nodes(lists: Lists) -> set[str]:
    return lists.nodes.keys() - set(lists.nodes_in("Up", "Paused"))


def _listed(promises: Promises, lists: Lists) -> list[str]:
    """Those of an evicted node are listed again when it returns. A VM may just have moved there."""
    of_vms = [at for name in lists.vms for at in lists.disks_of(name)]
    return [*lists.vhds, *filter(lists.is_evicted, [*promises.ledgers, *of_vms])]


def _first_disk(lists: Lists, files: Files, vm: str) -> Ledger | None:
    return next((files.get(at) for at in lists.disks_of(vm)), None)


def _is_layer_of_a_vm(lists: Lists, at: str) -> bool:
    return starts_with(at, *(f"{vm.home}/{vm.folder}/checkpoints/" for vm in lists.vms.values()))


def lost_entries(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """Every ledger is on a listed disk. Copies that an import made count separately."""
    # No VM leads to the checkpoints' layers on a node that a restored cluster lacks.
    layers = [at for at in files if at.endswith(".avhd") and lists.is_evicted(at)]
    candidates = (*_listed(promises, lists), *layers)
    reachable = ByPath((at, files[at]) for at in candidates if files.get(at))
    for was_at, ledger in sorted(promises.ledgers.items(), key=lambda item: -item[1].end):
        if _is_layer_of_a_vm(lists, was_at) and files.get(was_at):
            reachable[was_at] = files[was_at]  # a restore has brought its VM back
        matches = [at for at, on_disk in reachable.items() if on_disk.continues(ledger)]
        if matches:
            del reachable[next((at for at in matches if same_file(at, was_at)), matches[0])]
        else:
            yield f"{ledger}, last seen in {was_at}, is on no disk that vhd list shows"


def lost_disks(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """A disk that had a file still has it. It is listed as missing only if it has none."""
    for at, vhd in lists.vhds.items():
        if getattr(vhd, "missing", False):
            if at in files:
                yield f"{at} is listed as missing, but its file exists"
        elif at in promises.disks and at not in files:
            yield f"{at} is in vhd list, but its file is gone"


def shared_files(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """No two disks have one file, be it their own or a checkpoint's layer."""
    for at in lists.repeated_vhds:
        yield f"{at} has several rows in vhd list"
    written = (written_file(vm, disk, files) for vm in lists.vms.values() for disk in vm.disks)
    for at in repeated(written):
        yield f"several disks of VMs write to {at}"


def lost_vms(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    for created_at in promises.vms.keys() - {vm.created_at for vm in lists.vms.values()}:
        yield f"the VM that was created at {created_at} has disappeared"


def lost_saved_states(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    for name, vm in lists.vms.items():
        if vm.created_at in promises.saved and not vm.saved and vm.wish == "off":
            yield f"{name} has lost its saved state"


def wrong_disks(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """A running guest has the disk that it had before, with all that it has acknowledged."""
    for name, vm in lists.vms.items():
        if not vm.running or not vm.disks:
            continue
        ledger, promised = _first_disk(lists, files, name), promises.vms.get(vm.created_at)
        if ledger is None or ledger.seed != vm.seed or ledger.end < vm.steps:
            yield f"{name} has acknowledged {vm.steps} entries, but its disk holds {ledger}"
        elif promised and not ledger.continues(promised):
            yield f"{name} had {promised}, but runs on a disk that does not continue it: {ledger}"


def paused_guests_that_write(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    for name, vm in lists.vms.items():
        before = promises.paused.get((vm.created_at, vm.epoch))
        ledger = _first_disk(lists, files, name)
        if vm.paused and before and ledger and ledger.end > before.end:
            yield f"{name} is paused, but its ledger grew from {before} to {ledger}"


def unregistered_vms_that_run(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    for name, vm in lists.vms.items():
        if vm.running and vm.configuration_state != "Online":
            yield f"{name} runs although its configuration is {vm.configuration_state}"


def overassigned_nodes(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    for name, node in lists.nodes.items():
        total = sum(vm.memory_assigned_bytes for vm in lists.vms.values() if vm.node == name)
        if total > node.memory_bytes:
            yield f"{name} has {node.memory_bytes} bytes of memory, but assigned {total}"


def files_unlike_lists(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """Every disk on a volume is listed, and what is shown as running or saved has its files."""
    removals_wait = promises.unread_nodes & _absent_nodes(lists)
    for at in files:
        is_unlisted = is_disk(at) and at not in lists.vhds
        if is_unlisted and lists.is_in_service(at) and not removals_wait:
            yield f"{at} is on its volume, but not in vhd list"
    for name, vm in lists.vms.items():
        needed = lists.disks_of(name) if vm.running else []
        if vm.saved and vm.state != "Failed":
            needed.append(f"{vm.home or vm.node}/{vm.folder}/saved/state.json")
        for at in needed:
            if at not in files and not lists.is_evicted(at):
                yield f"{name} is shown as {vm.power_state}, but {at} does not exist"


def _by_key(disks: list[tuple[str, str]]) -> list[tuple[str, str]]:
    return sorted((file_key(at), vm) for at, vm in disks)


def lists_unlike_each_other(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    attached = [(at, name) for name in lists.vms for at in lists.disks_of(name)]
    attached = [(at, name) for at, name in attached if not lists.is_evicted(at)]
    listed = [(at, vhd.vm) for at, vhd in lists.vhds.items() if vhd.vm]
    if _by_key(attached) != _by_key(listed):
        yield f"vm list has the disks {attached}, but vhd list has {listed}"
    for name, volume in lists.volumes.items():
        users = {vm for at, vm in attached if at.startswith(f"{name}/")}
        users |= {vm.name for vm in lists.vms.values() if vm.home == name}
        users |= {
            vm for vm in lists.vms for at in lists.parents_of(vm) if at.startswith(f"{name}/")
        }
        if users != set(volume.vms):
            yield f"{sorted(users)} have files on {name}, but csv list shows {volume.vms}"


def broken_chains(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    """A differencing disk that has a file has its parent, which no guest writes to."""
    for at, vhd in lists.vhds.items():
        if vhd.parent and at in files:
            parent = lists.vhds.get(vhd.parent)
            if parent is None or vhd.parent not in files:
                yield f"{at} has lost its parent {vhd.parent}"
            elif parent.vm and lists.vms[parent.vm].running:
                yield f"{parent.vm} runs on {vhd.parent}, which is the parent of {at}"


def wrong_mac_addresses(promises: Promises, lists: Lists, files: Files) -> Iterator[str]:
    owners: dict[str, str] = {}
    for name, vm in lists.vms.items():
        for mac in (adapter["mac"] for adapter in vm.adapters):
            if not int(mac, 16) and vm.running:
                yield f"{name} runs without a MAC address"
            elif int(mac, 16) and mac in owners:
                yield f"{owners[mac]} and {name} both have the MAC address {mac}"
            owners[mac] = name


INVARIANTS = (
    wrong_mac_addresses,
    broken_chains,
    lost_entries,
    lost_disks,
    shared_files,
    lost_vms,
    lost_saved_states,
    unregistered_vms_that_run,
    wrong_disks,
    paused_guests_that_write,
    overassigned_nodes,
    files_unlike_lists,
    lists_unlike_each_other,
)
