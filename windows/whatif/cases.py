"""The failures and drains that can be asked of a topology, and which of them are tried."""

import enum
import itertools
from collections import Counter
from collections.abc import Collection, Hashable, Iterator, Sequence, Set
from dataclasses import dataclass, replace

from cli.errors import UsageError
from lab.topology.condition import Unknown
from lab.topology.marked_yaml import did_you_mean
from lab.topology.memory import usable_bytes
from lab.topology.san import SAN, STAND_IN_LUN, volume_names
from lab.topology.topology import Topology
from lab.topology.uplinks import uplinks_of
from protocol.naming import name_key, resolve


class Kind(enum.StrEnum):
    NODE = "node"
    NETWORK = "network"
    WITNESS = "witness"
    DRAIN = "drain"
    LINK = "link"
    SITE = "site"
    MAINTENANCE = "maintenance"
    """A node fails while another one is drained."""

    VOLUME = "volume"
    SAN = "san"


class Scope(enum.IntEnum):
    """How much a case asks of a cluster. Reports take the scopes in this order."""

    SINGLE = enum.auto()
    """One part fails, or one node is drained."""

    MULTIPLE = enum.auto()
    STORAGE = enum.auto()
    """No VM survives the loss of its storage, so a verdict with these could never be a pass."""


SCOPES = {
    Kind.SITE: Scope.MULTIPLE,
    Kind.MAINTENANCE: Scope.MULTIPLE,
    Kind.VOLUME: Scope.STORAGE,
    Kind.SAN: Scope.STORAGE,
}

EXHAUSTIVE_NODES_MAX = 4
"""A larger cluster has too many links and pairs of nodes to try all."""

PAIRS_MAX, VOLUMES_MAX = 4, 8
SAMPLES = {
    Kind.LINK: "Of nodes with the same links, site and vote, only the fullest loses its links",
    Kind.MAINTENANCE: f"Of the pairs of a drained and a failed node, {PAIRS_MAX} are tried: a VM's "
    "only two owners, and then the largest",
    Kind.VOLUME: f"Only the {VOLUMES_MAX} volumes with the most VMs fail",
}
"""How the cases of a kind are chosen if there are too many."""


@dataclass(frozen=True, slots=True)
class Case:
    """One failure, one drain, or a drain and then a failure."""

    name: str
    kind: Kind
    subject: str
    event: str
    """A clause that can follow "what if"."""

    faults: Sequence[str] = ()
    """Commands of a scenario."""

    drained: str = ""
    failed_nodes: Sequence[str] = ()
    network: str = ""
    cuts: Set[tuple[str, str]] = frozenset()
    """The node and the network of each link that is lost: to `network`, or on the same adapter."""

    is_informational: bool = False
    """The case is reported, but is no part of the verdict on the cluster."""

    @property
    def question(self) -> str:
        return f"What if {self.event}?"

    @property
    def scope(self) -> Scope:
        return SCOPES.get(self.kind, Scope.SINGLE)

    @property
    def is_everyday(self) -> bool:
        """Whether it happens whenever the nodes are patched or one of them crashes."""
        return self.kind in (Kind.NODE, Kind.DRAIN)

    @property
    def stops_san(self) -> bool:
        return f"kill {SAN}" in self.faults


def all_cases(topology: Topology) -> list[Case]:
    """Return every case. A part that has already failed, or that the cluster lacks, has none."""
    cases: dict[str, Case] = {}
    for case in itertools.chain(_single(topology), _combined(topology), _storage(topology)):
        name = case.name
        while name_key(name) in cases:  # a node may be named site-a
            name += f"-{case.kind}"
        cases[name_key(name)] = replace(case, name=name)
    return list(cases.values())


def _linked_nodes(topology: Topology, network: str) -> list[str]:
    failed = topology.condition.failed_links
    return [
        node
        for node in topology.members_up
        if network in topology.networks_of(node) and network not in failed.get(node, ())
    ]


def _shown(topology: Topology, network: str) -> str:
    return topology.networks[network].display_name or network


def _single(topology: Topology) -> Iterator[Case]:
    for node in topology.members_up:
        yield Case(
            name=f"fail-{node}",
            kind=Kind.NODE,
            subject=node,
            event=f"node {node} fails",
            faults=[f"kill {node}"],
            failed_nodes=[node],
        )
    for network in topology.networks:
        if nodes := _linked_nodes(topology, network):
            shared = [link for node in nodes for link in _on_same_adapter(topology, node, network)]
            yield Case(
                name=f"fail-{network}",
                kind=Kind.NETWORK,
                subject=network,
                event=f"network {_shown(topology, network)} fails",
                faults=[f"cut-network {network}", *map(_cut_command, shared)],
                network=network,
                cuts={*((node, network) for node in nodes), *shared},
            )
    if topology.quorum.witness is not None and not topology.condition.witness_failed:
        yield Case("fail-witness", Kind.WITNESS, "witness", "the witness fails", ["witness down"])
    for node in topology.members_up:
        yield Case(f"drain-{node}", Kind.DRAIN, node, f"{node} is drained", drained=node)
    for network in topology.networks:
        for node in _linked_nodes(topology, network):
            yield _link_case(topology, node, network)


def _link_case(topology: Topology, node: str, network: str) -> Case:
    """Fail one physical adapter. That cuts all that it carries, or nothing if it is in a team."""
    name = f"fail-link-{node}-{network}"
    shown = _shown(topology, network)
    uplinks = uplinks_of(topology, node).values()
    if any(uplink.is_teamed and network in uplink.networks for uplink in uplinks):
        return Case(name, Kind.LINK, node, f"{node} loses one of its links to {shown}", ["sync"])
    links = [(node, network), *_on_same_adapter(topology, node, network)]
    return Case(
        name=name,
        kind=Kind.LINK,
        subject=node,
        event=f"{node} loses its link to {shown}",
        faults=list(map(_cut_command, links)),
        network=network,
        cuts=set(links),
    )


def _on_same_adapter(topology: Topology, node: str, network: str) -> list[tuple[str, str]]:
    """Return the node's other links that depend on the one adapter that carries `network`."""
    others = (
        other
        for uplink in uplinks_of(topology, node).values()
        if network in uplink.networks and not uplink.is_teamed
        for other in uplink.networks
    )
    return [(node, other) for other in dict.fromkeys(others) if other != network]


def _cut_command(link: tuple[str, str]) -> str:
    return f"cut-link {' '.join(link)}"


def _combined(topology: Topology) -> Iterator[Case]:
    for site in topology.sites:
        nodes = [node for node in topology.members_up if topology.nodes[node].site == site]
        has_san = topology.san is not None and topology.san.site == site
        if programs := [*nodes, SAN] if has_san else nodes:
            yield Case(
                name=f"fail-site-{site}",
                kind=Kind.SITE,
                subject=site,
                event=f"site {site} fails",
                faults=[f"kill {program}" for program in programs],
                failed_nodes=nodes,
            )
    if len(topology.members_up) > 2:
        for drained, failed in itertools.permutations(topology.members_up, 2):
            yield Case(
                name=f"drain-{drained}-fail-{failed}",
                kind=Kind.MAINTENANCE,
                subject=failed,
                event=f"{failed} fails while {drained} is drained",
                faults=[f"kill {failed}"],
                drained=drained,
                failed_nodes=[failed],
            )


def _storage(topology: Topology) -> Iterator[Case]:
    for lun, volume in volume_names(topology).items():
        if lun != STAND_IN_LUN:
            yield Case(
                name=f"fail-volume-{volume}",
                kind=Kind.VOLUME,
                subject=volume,
                event=f"volume {volume} fails",
                faults=[f"offline {volume}"],
            )
    unknowns = {difference.unknown for difference in topology.not_carried_over}
    luns = topology.san.luns if topology.san and Unknown.NODE_STORAGE not in unknowns else ()
    if any(lun.name != STAND_IN_LUN for lun in luns):
        yield Case("fail-san", Kind.SAN, SAN, "the SAN fails", [f"kill {SAN}"])


def cases_of(
    topology: Topology, names: Sequence[str] = (), skipped: Collection[str] = ()
) -> list[Case]:
    """Return the named cases, or else the usual ones, without those of the `skipped` kinds.

    Raises UsageError for an unknown name or kind.
    """
    by_name = {case.name: case for case in all_cases(topology)}
    wanted = dict.fromkeys(resolve(name, by_name) for name in names)
    for name in wanted.keys() - by_name.keys():
        raise UsageError(f"unknown case {name!r}: {did_you_mean(name, by_name)}")
    kinds = [kind.value for kind in Kind]
    for kind in set(skipped) - set(kinds):
        raise UsageError(f"unknown kind of case {kind!r}: {did_you_mean(kind, kinds)}")
    cases = [by_name[name] for name in wanted] or _sample(topology, list(by_name.values()))
    if cases and all(case.kind in skipped for case in cases):
        raise UsageError("no case is left: skip fewer kinds")
    cases = [case for case in cases if case.kind not in skipped]
    if names or all(case.scope is Scope.STORAGE for case in cases):
        return cases
    return [replace(case, is_informational=case.scope is Scope.STORAGE) for case in cases]


def _sample(topology: Topology, cases: list[Case]) -> list[Case]:
    """Return the cases without those that `SAMPLES` leaves out."""
    chosen = {kind: [case for case in cases if case.kind is kind] for kind in Kind}
    load_bytes, users = Counter[str | None](), Counter[str | None]()
    for vm in topology.vms.values():
        load_bytes[vm.node] += max(vm.memory, dict(vm)["memory_demand"]) if vm.start else 0
        users.update({vm.volume, *(disk.volume for disk in vm.disks)})
    chosen[Kind.VOLUME].sort(key=lambda case: -users[case.subject])
    del chosen[Kind.VOLUME][VOLUMES_MAX:]
    if len(topology.members_up) > EXHAUSTIVE_NODES_MAX:
        fullest_last = sorted(chosen[Kind.LINK], key=lambda case: load_bytes[case.subject])
        by_wiring = {(case.network, _wiring(topology, case.subject)): case for case in fullest_last}
        chosen[Kind.LINK] = list(by_wiring.values())
        chosen[Kind.MAINTENANCE] = _hardest_pairs(topology, chosen[Kind.MAINTENANCE], load_bytes)
    return [case for case in cases if case in chosen[case.kind]]


def _wiring(topology: Topology, name: str) -> Hashable:
    node, failed = topology.nodes[name], topology.condition.failed_links.get(name, ())
    uplinks = frozenset(uplinks_of(topology, name).items())
    return topology.networks_of(name), failed, uplinks, node.site, node.weight


def _hardest_pairs(
    topology: Topology, cases: list[Case], load_bytes: Counter[str | None]
) -> list[Case]:
    owner_sets = {
        frozenset(owners)
        for vm in topology.vms.values()
        for settings in (vm.resource, vm.configuration)
        if isinstance(owners := settings.get("PossibleOwners"), list)
    }

    def hardness(case: Case) -> tuple[bool, int, int]:
        pair = frozenset((case.drained, case.subject))
        lost_bytes = sum(usable_bytes(topology.nodes[node]) for node in pair)
        return pair in owner_sets, lost_bytes, sum(load_bytes[node] for node in pair)

    return sorted(cases, key=hardness, reverse=True)[:PAIRS_MAX]
