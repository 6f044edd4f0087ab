"""The listings of the nodes' local storage. Each node lists its whole drive at once."""

from dataclasses import replace

from coordinator.storage.disks import queries
from coordinator.storage.reconciliation.survey import Contents, Survey
from coordinator.storage.vm import local_files
from coordinator.store.disk_rows import DiskRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskId
from protocol.names import NodeName, VmName
from protocol.naming import file_key
from protocol.vm_files import SAVED_STATES, folders_of, location, node_of


def tops(state: CoreState) -> list[DiskRow]:
    """Return the top of each node's drive."""
    return [*filter(None, (queries.row_of(state, location(n)) for n in sorted(state.cache.nodes)))]


def saved_on(state: CoreState, node: NodeName) -> list[VmName]:
    """Return the VMs whose only files are their saved states on this node."""
    owned = (state.cache.vms[name] for name in state.cache.ownership.owned_by(node).groups)
    return sorted(vm.name for vm in owned if vm.spec.saved and vm.spec.saved.node == node)


def is_named(state: CoreState, node: NodeName | None) -> bool:
    """Return whether the database has files on the node."""
    return node is not None and bool(queries.locations_on(state, node) or saved_on(state, node))


def by_location(state: CoreState, survey: Survey) -> Survey:
    """Return the survey with each drive's listing replaced by one for each of its locations.

    A virtual disk is in those of all locations above it.
    """
    contents, due = dict(survey.contents), set(survey.due)
    for top, listed in survey.contents.items():
        if (node := node_of(top)) is None or node not in state.cache.nodes:
            continue
        folders = [[SAVED_STATES], *map(folders_of, queries.locations_on(state, node))]
        folders += [folder.name.split("/")[:-1] for folder in listed.folders.values()]
        folders += [vhd.path.split("/")[:-2] for vhd in listed.vhds.values()]
        for names in dict.fromkeys([(), *map(tuple, folders)]):
            disk = DiskId(local_files.row_at(state, node, names).id)
            contents[disk] = _below(listed, names)
            due |= {disk} if top in survey.due else set()
    return replace(survey, due=frozenset(due), contents=contents)


def _below(listed: Contents, names: tuple[str, ...]) -> Contents:
    prefix, subtree = file_key("".join(f"{name}/" for name in names)), Contents()

    def inner(path: str) -> str:
        return path.split("/", len(names))[-1] if file_key(path).startswith(prefix) else ""

    for folder in listed.folders.values():
        if (name := inner(folder.name)) and "/" not in name:
            subtree.add_folder(replace(folder, name=VmName(name)))
    for vhd in listed.vhds.values():
        if path := inner(vhd.path):
            subtree.add_vhd(replace(vhd, path=path))
    return subtree
