"""The one definition of a settled cluster, and the wait for it.

A cluster has settled when it has a leader with quorum, its members have joined and hold a lease,
heartbeats pass on every network, the witness's vote counts, the volumes are usable, and the VMs
that should run do. What an operator has stopped, paused or taken offline is not expected back.

docs/reference/exit-codes.md lists the commands that wait for this, and what gives only a warning.
"""

import enum
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import TYPE_CHECKING, Protocol

from cli.cluster_status import get_summary
from cli.errors import Inconclusive, RequestRefused, Unreachable
from cli.paths import path
from cli.session import Api, Data, Session
from cli.waiting import WAIT_TIMEOUT_S, reason_suffix
from protocol.naming import NameIndex
from protocol.vm_files import node_of

if TYPE_CHECKING:
    from protocol.api.nodes import Node
    from protocol.api.vms import Vm

BLOCKED_WAIT_S = 2.0
"""How long the cluster gets to reconsider what it has blocked, once all else has settled."""

NETWORK_WAIT_S = 15.0
"""Several of the longest heartbeat intervals: a route is up after one, and reported after two."""

USABLE_ACCESS = ("direct", "redirected")
NAMED_MAX = 10
SEE_STATUS = "see hvlab status and hvlab events"
NO_LEADER_STATUSES = (HTTPStatus.MISDIRECTED_REQUEST, HTTPStatus.SERVICE_UNAVAILABLE)


class Part(enum.Enum):
    QUORUM = enum.auto()
    MEMBER = enum.auto()
    NETWORK = enum.auto()
    WITNESS = enum.auto()
    VOLUME = enum.auto()
    VM = enum.auto()


@dataclass(frozen=True, slots=True)
class Missing:
    """Something that a settled cluster has, and this one lacks."""

    part: Part
    text: str
    """The words that follow "waiting for" in a message."""

    is_blocked: bool = False
    """The cluster has recorded why it cannot have it, as for a VM that fits on no node.

    Waiting longer would not help, so this is reported, but is no error.
    """

    has_failed: bool = False
    """It is a VM that the cluster has given up on."""


@dataclass(frozen=True, slots=True)
class Observed:
    """What the API says about a running cluster that has a leader."""

    quorum: Data
    nodes: Sequence["Node"]
    volumes: Sequence[Data]
    """Without those that an operator took offline."""

    vms: Sequence["Vm"]


def find_missing(
    seen: Observed, started: Collection[str] | None = None, *, storage_may_fail: bool = False
) -> list[Missing]:
    """Return what keeps the cluster from being settled.

    `started` names the nodes that a command has started, if others may have faults. Only those
    nodes and their VMs are then expected. Then, and with `storage_may_fail`, a witness or a volume
    that has failed is blocked.
    """
    if not seen.quorum["has_quorum"]:
        return [Missing(Part.QUORUM, f"quorum ({seen.quorum['outlook'].rstrip('.')})")]
    storage_may_fail = storage_may_fail or started is not None or seen.quorum["forced"]
    nodes = [node for node in seen.nodes if not _is_stopped_or_quarantined(node)]
    if started is not None:
        chosen = NameIndex(started)
        nodes = [node for node in nodes if node["name"] in chosen]
    names = {node["name"] for node in nodes}
    vms = [vm for vm in seen.vms if started is None or vm["node"] in names]
    members = list(_missing_members(nodes))
    if seen.quorum["forced"]:  # the other side stays away until an operator lets it join
        members = [replace(member, is_blocked=True) for member in members]
    return [
        *members,
        *(_missing_routes(nodes) if started is None else ()),
        *_missing_votes(seen.quorum, storage_may_fail),
        *_missing_volumes(seen.volumes, names, storage_may_fail),
        *_missing_vms(vms, seen.nodes),
    ]


def _is_stopped_or_quarantined(node: "Node") -> bool:
    return node["stopped"] or "Quarantined" in node.get("status_information", ())


def _missing_members(nodes: Iterable["Node"]) -> Iterator[Missing]:
    for node in nodes:
        name = node["name"]
        is_member = node["state"] in ("Up", "Paused") and node["joined"]
        if not node["connected"]:
            yield Missing(Part.MEMBER, f"{name} to connect to the coordinator")
        elif not is_member:
            reason = reason_suffix({"reason": node.get("join_reason")})
            yield Missing(Part.MEMBER, f"{name} to join{reason}")
        elif not node["lease_s"]:
            yield Missing(Part.MEMBER, f"{name} to get a lease from the other nodes' heartbeats")


def _missing_routes(nodes: Sequence["Node"]) -> Iterator[Missing]:
    """Migrations and volumes avoid a network until heartbeats pass on it again."""
    members = {node["name"] for node in nodes if node["state"] in ("Up", "Paused")}
    networks = {
        route["network"]
        for node in nodes
        for route in node.get("routes", ())
        if not route["up"] and {node["name"], route["node"]} <= members
    }
    for network in sorted(networks):
        # A link may be broken for good, by the topology or between real machines.
        yield Missing(Part.NETWORK, f"heartbeats on network {network}", is_blocked=True)


def _missing_votes(quorum: Data, storage_may_fail: bool) -> Iterator[Missing]:
    witness = quorum["witness"]
    is_blocked = storage_may_fail and witness is not None and witness["state"] == "Unreachable"
    if quorum["pending"]:
        yield Missing(Part.WITNESS, "a change of the votes to complete", is_blocked)
    if witness is not None and witness["votes"] and not witness["counted"]:
        text = f"a node to acquire the witness, which is {witness['state']}"
        yield Missing(Part.WITNESS, text, is_blocked)


def _missing_volumes(
    volumes: Iterable[Data], nodes: Collection[str], storage_may_fail: bool
) -> Iterator[Missing]:
    for volume in volumes:
        name = volume["name"]
        if volume["state"] == "maintenance":
            continue
        if volume["state"] not in USABLE_ACCESS or volume["moving_to"]:
            is_blocked = storage_may_fail and bool(volume["reason"])
            yield Missing(Part.VOLUME, f"{name} to be online{reason_suffix(volume)}", is_blocked)
            continue
        for entry in volume["nodes"]:
            if entry["node"] in nodes and entry["access"] not in USABLE_ACCESS:
                text = f"{entry['node']} to reach {name}{reason_suffix(entry)}"
                yield Missing(Part.VOLUME, text, storage_may_fail and bool(entry["reason"]))


def _missing_vms(vms: Iterable["Vm"], nodes: Iterable["Node"]) -> Iterator[Missing]:
    # A VM that is tied to a stopped, paused or evicted node starts only once an operator has acted.
    hosts = {
        node["name"] for node in nodes if not (_is_stopped_or_quarantined(node) or node["paused"])
    }
    for vm in vms:
        is_running = vm["state"] == "Online" and (vm["running"] or vm["paused"])
        if vm["wish"] != "on" or is_running:
            continue
        if vm["highly_available"] or _nodes_of(vm) <= hosts:
            yield Missing(
                Part.VM,
                f"{vm['name']} to run{reason_suffix(vm)}",
                is_blocked=bool(vm["reason"]),
                has_failed=vm["state"] == "Failed",
            )


def _nodes_of(vm: "Vm") -> set[str]:
    """Return the VM's owner, and the node whose local storage has files of it."""
    places = (vm["home"], *(disk["volume"] for disk in vm["disks"]))
    return {vm["node"], *filter(None, map(node_of, places))}


def describe(missing: Sequence[Missing]) -> str:
    """Return the words that follow "waiting for" in a message."""
    texts = [each.text for each in missing[:NAMED_MAX]]
    if len(missing) > NAMED_MAX:
        texts.append(f"and {len(missing) - NAMED_MAX} more")
    return "; ".join(texts)


async def read_missing(
    api: Api, started: Collection[str] | None = None, *, storage_may_fail: bool = False
) -> list[Missing]:
    """Ask one cluster what it lacks. A coordinator that does not answer counts as missing."""
    try:
        status = await get_summary(api)
        if status["leader"] is None:
            return [Missing(Part.QUORUM, "a leader, which needs a quorum of the nodes")]
        if status["cluster"] is None or status["state"] != "Running":
            return []
        seen = Observed(
            nodes=await api.nodes(),
            quorum=await api.get("/quorum"),
            volumes=await _wanted_volumes(api) if status.get("volumes") else [],
            vms=await api.vms(),
        )
    except (Unreachable, RequestRefused) as error:
        return [unanswered(error)]
    return find_missing(seen, started, storage_may_fail=storage_may_fail)


def unanswered(error: Unreachable | RequestRefused) -> Missing:
    """Return what a failed read shows to be missing. Raises the error if waiting cannot help."""
    if isinstance(error, RequestRefused) and error.status not in NO_LEADER_STATUSES:
        raise error
    return Missing(Part.QUORUM, f"the coordinator ({str(error).rstrip('.')})")


async def _wanted_volumes(api: Api) -> list[Data]:
    wanted = []
    for volume in await api.get("/volumes"):
        if volume["state"] == "offline":
            resource = await api.get(path("resources", volume["disk"]))
            if resource["wish"] == "off":
                continue
        wanted.append(volume)
    return wanted


class Clock(Protocol):
    """The time, and the pause between two polls. `Session` implements this."""

    def now(self) -> float: ...

    async def sleep(self) -> None: ...


async def wait_until_settled(
    read: Callable[[], Awaitable[Sequence[Missing]]],
    clock: Clock,
    done: str,
    *,
    remedy: str = SEE_STATUS,
    timeout_s: float = WAIT_TIMEOUT_S,
    blocked_vm_wait_s: float = BLOCKED_WAIT_S,
) -> Sequence[Missing]:
    """Poll `read` until nothing is missing but what is blocked, and return that.

    Raises Inconclusive after `timeout_s`. Its message begins with `done`, which says what the
    command has achieved.
    """
    began_at = clock.now()
    only_blocked_since: float | None = None
    while missing := await read():
        now = clock.now()
        is_late = now >= began_at + timeout_s
        if all(each.is_blocked for each in missing):
            only_blocked_since = now if only_blocked_since is None else only_blocked_since
            wait_s = max(_blocked_wait_s(each, blocked_vm_wait_s) for each in missing)
            if is_late or now >= only_blocked_since + wait_s:
                break
        elif is_late:
            raise Inconclusive(
                f"{done}, but the cluster has not settled after {timeout_s:g} s. It is waiting for "
                f"{describe(missing)}: {remedy}"
            )
        else:
            only_blocked_since = None
        await clock.sleep()
    return missing


def _blocked_wait_s(blocked: Missing, vm_wait_s: float) -> float:
    if blocked.has_failed:
        return 0.0
    return {Part.VM: vm_wait_s, Part.NETWORK: NETWORK_WAIT_S}.get(blocked.part, BLOCKED_WAIT_S)


def blocked_warning(blocked: Sequence[Missing]) -> str:
    return f"warning: still waiting for {describe(blocked)}: see hvlab status"


async def wait_for_started_nodes(session: Session, nodes: Collection[str], done: str) -> None:
    """Wait until the cluster has settled as far as these nodes are concerned."""
    blocked = await wait_until_settled(lambda: read_missing(session.api, nodes), session, done)
    if blocked:
        session.stderr.print(blocked_warning(blocked), soft_wrap=True)
