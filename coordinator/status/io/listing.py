"""Builds the filtered and paged lists of VMs, groups, resources, nodes and disks, in steps."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import aclosing
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.pacing import ENCODED_ROWS, JsonArray, batches
from coordinator.io.api.route import Reply
from coordinator.resources import core_groups
from coordinator.status import vm_table
from coordinator.status.io.list_schemas import (
    GroupsQuery,
    NodesQuery,
    OwnedQuery,
    ResourcesQuery,
    VhdsQuery,
    VmsQuery,
)
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.storage import vhds_of
from coordinator.status.vm_table import Index, VmEntry
from coordinator.storage.disks import queries
from protocol.api.groups import Group, Resource
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, ResourceState, VmName, VolumeName
from protocol.vm_files import node_of

STEP_VMS, STEP_GROUPS, STEP_NODES = 64, 16, 8
"""Rows to a step, so that one takes a millisecond or two. A shorter list is of a single moment."""


class _Page:
    """The rows found so far. `limit` counts the VMs, groups or nodes that gave any."""

    def __init__(self, limit: int | None) -> None:
        self._array, self._left = JsonArray(), limit

    @property
    def is_full(self) -> bool:
        return self._left == 0

    def add(self, batches: Iterable[Sequence[object]]) -> None:
        """Add one step's rows, consuming `batches` no further than the page needs."""
        rows: list[object] = []
        for some in () if self.is_full else filter(None, batches):
            rows += some
            if self._left is not None:
                self._left -= 1
            if self.is_full:
                break
        self._array.extend(rows)

    def reply(self) -> Reply:
        return Reply(HTTPStatus.OK, self._array.encoded())


async def list_vms(core: CoreClient, query: VmsQuery) -> Reply:
    if refusal := _check_node(core, query):
        return refusal
    state = None if query.state is None else ResourceState(query.state)
    index = (state or vm_table.ALL) if query.node is None else vm_table.on_node(query.node, state)

    def rows(snapshot: StatusSnapshot, entry: VmEntry) -> Sequence[Vm]:
        is_wanted = query.matches_name(entry.row.name)
        return [snapshot.listed_vm(entry.row)] if is_wanted else ()

    return await _fill(core, _Page(query.limit), index, query.after or "", STEP_VMS, rows)


async def list_groups(core: CoreClient, query: GroupsQuery) -> Reply:
    def may_match(entry: VmEntry) -> bool:
        # Only disks can give a group another state than that in its status line.
        has_state = query.state in (None, entry.summary["state"]) or bool(entry.row.spec.volumes)
        return has_state and query.matches_name(entry.row.name)

    def rows(group: Group) -> Sequence[Group]:
        return [group] if _matches(query, group, group) else ()

    return _check_node(core, query) or await _from_groups(core, query, may_match, rows)


async def list_resources(core: CoreClient, query: ResourcesQuery) -> Reply:
    def rows(group: Group) -> Sequence[Resource]:
        return [resource for resource in group["resources"] if _matches(query, group, resource)]

    if refusal := _check_node(core, query):
        return refusal
    if query.group is None:
        return await _from_groups(core, query, lambda entry: True, rows)
    group = core.snapshot.group(query.group)
    if group is None:
        return core.unknown_group(query.group)
    is_past = query.after is not None and _position(query.after) >= _position(query.group)
    return Reply(HTTPStatus.OK, [] if is_past else rows(group))


async def list_nodes(core: CoreClient, query: NodesQuery) -> Reply:
    page, snapshot = _Page(query.limit), core.snapshot
    names = [
        name
        for name in snapshot.node_names
        if name > (query.after or "") and query.matches_name(name)
    ]
    for number, batch in enumerate(batches(names, STEP_NODES)):
        if page.is_full:
            break
        if number:
            snapshot = await core.pacer.next_snapshot()
        nodes = filter(None, map(snapshot.node, batch))
        page.add([node] for node in nodes if query.state in (None, node["state"]))
    return page.reply()


async def list_vhds(core: CoreClient, query: VhdsQuery) -> Reply:
    """List virtual disks by volume and path. No index has that order, so a page reads all."""
    state = core.snapshot.state
    volumes = {row.volume: row.number for row in queries.rows_with_files(state)}
    after_volume, _, after_path = (query.after or "").partition("/")
    for name in filter(None, (query.volume, query.after and after_volume)):
        if name not in volumes and node_of(name) is None:
            return core.unknown_name(
                ErrorCode.UNKNOWN_VOLUME, "volume", name, ({"name": volume} for volume in volumes)
            )
    if query.vm is None:
        numbered_vhds = vhds_of(state, (), detached=True)
        async for snapshot, entries in core.pacer.vms(vm_table.ALL, "", STEP_VMS):
            numbered_vhds += vhds_of(
                snapshot.state, [entry.row for entry in entries], detached=False
            )
    elif (vm := state.cache.vms.get(VmName(query.vm))) is not None:
        numbered_vhds = vhds_of(state, [vm], detached=False)
    else:
        return core.unknown_vm(query.vm)
    start = _place(volumes.get(VolumeName(after_volume), -1), after_volume, after_path)
    # By path, so that a disk that changed its VM between two steps is listed once.
    by_place = {
        _place(number, vhd["volume"], vhd["path"]): vhd
        for number, vhd in numbered_vhds
        if query.volume in (None, vhd["volume"])
    }
    array = JsonArray()
    places = sorted(place for place in by_place if place > start)[: query.limit]
    for some in batches(places, ENCODED_ROWS):
        await core.pacer.pause()
        array.extend([by_place[place] for place in some])
    return Reply(HTTPStatus.OK, array.encoded())


def _place(number: int, volume: str, path: str) -> tuple[int, str]:
    """Return a disk's sort key. Those on local storage come first."""
    return (number, path) if node_of(volume) is None else (0, f"{volume}/{path}")


def _check_node(core: CoreClient, query: OwnedQuery) -> Reply | None:
    """Refuse a filter on an unknown node, where an empty list would hide a typing error."""
    if query.node is None:
        return None
    cache, node = core.snapshot.state.cache, NodeName(query.node)
    if node in cache.nodes or cache.ownership.owned_by(node).groups:
        return None
    return core.unknown_node(node)


def _matches(query: GroupsQuery | ResourcesQuery, group: Group, row: Group | Resource) -> bool:
    return (
        query.state in (None, row["state"])
        and query.node in (None, group["owner"])
        and query.matches_name(row["name"])
    )


def _position(group: str) -> tuple[int, str]:
    """Return a group's sort key: the core groups come first."""
    names = core_groups.NAMES
    return (names.index(group), "") if group in names else (len(names), group)


async def _from_groups(
    core: CoreClient,
    query: GroupsQuery | ResourcesQuery,
    may_match: Callable[[VmEntry], bool],
    rows_of: Callable[[Group], Sequence[object]],
) -> Reply:
    """List what `rows_of` takes from each group."""
    page, start = _Page(query.limit), (-1, "") if query.after is None else _position(query.after)
    if query.all:
        core_groups = core.snapshot.core_groups()
        page.add(rows_of(group) for group in core_groups if _position(group["name"]) > start)

    def rows(snapshot: StatusSnapshot, entry: VmEntry) -> Sequence[object]:
        is_wanted = entry.row.clustered and may_match(entry)
        return rows_of(snapshot.group_status.of_vm(entry.row)) if is_wanted else ()

    index = vm_table.CLUSTERED if query.node is None else vm_table.on_node(query.node)
    return await _fill(core, page, index, start[1], STEP_GROUPS, rows)


async def _fill(
    core: CoreClient,
    page: _Page,
    index: Index,
    after: str,
    step: int,
    rows: Callable[[StatusSnapshot, VmEntry], Sequence[object]],
) -> Reply:
    async with aclosing(core.pacer.vms(index, after, step)) as steps:
        async for snapshot, entries in steps:
            page.add(rows(snapshot, entry) for entry in entries)
            if page.is_full:
                break
    return page.reply()
