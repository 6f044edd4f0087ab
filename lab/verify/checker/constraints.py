"""What can keep a VM off a node, by the rules of docs/reference/failover.md.

The answer for a node has three values. A bar is certain, so the VM must not come there. Or one is
possible, because the record does not show enough. Or there is none, and the node clearly fits.
"""

import math
from bisect import bisect_right
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from lab.verify.checker.causes import Interval
from lab.verify.checker.model.known import SKEW_S, Known, known_of
from lab.verify.checker.model.node_states import node_states_of
from lab.verify.checker.model.state import name_key
from lab.verify.checker.moves import Whereabouts, whereabouts_of
from lab.verify.checker.record import (
    Attempt,
    Line,
    Record,
    Settings,
    Shown,
    Status,
    Value,
    once_per_record,
)
from protocol.event_ids import EventId

MIB = 2**20


@dataclass(frozen=True, slots=True)
class Bar:
    text: str
    """The words that follow the node's name, such as "is paused"."""

    since: Line | None = None
    """What set the bar, if it is certain."""

    is_brief: bool = False


@dataclass(frozen=True, slots=True)
class Question:
    """Whether `node` could take `vm` throughout an interval that ends at a line of the record."""

    record: Record
    vm: str
    node: str
    during: Interval
    position: float = math.inf
    is_live: bool = False
    will_run: bool = True
    may_preempt: bool = False

    @property
    def known(self) -> Known:
        return known_of(self.record)

    @property
    def whereabouts(self) -> Whereabouts:
        return whereabouts_of(self.record)

    def at_the_end(self) -> "Question":
        """A live migration is checked again when it commits."""
        return replace(self, during=(self.during[1], self.during[1])) if self.is_live else self

    def own_fact(self, fact: str) -> set[Value]:
        return self.known.facts("vm", self.vm, fact, self.during)

    def other_vms(self) -> list[str]:
        return [vm for vm in self.known.objects("vm", self.during) if vm != self.vm]


Constraint = Callable[[Question], Iterator[Bar]]


# ---- The node


def is_in_service(question: Question) -> Iterator[Bar]:
    from_s, until_s = question.during
    during = (from_s - SKEW_S, until_s + SKEW_S)
    for period in node_states_of(question.record).during(question.node, during):
        if period.covers(during):
            yield Bar(f"is {period.state}", period.line)
    statuses = question.record.lines_of(Status)
    first = bisect_right(statuses, from_s, key=lambda line: line.at) - 1
    last = bisect_right(statuses, until_s + question.record.lab.late_s, key=lambda line: line.at)
    for state in {line.nodes.get(question.node) for line in statuses[max(first, 0) : last]}:
        if state != "Up":
            yield Bar(f"is {(state or 'not known').lower()}")
    for period in node_states_of(question.record).during(question.node, during):
        yield Bar(f"may be {period.state}")


def has_memory(question: Question) -> Iterator[Bar]:
    known = question.known
    node = question.node
    during = question.during
    sizes = known.facts("node", node, "memory_bytes", during)
    reserve = known.setting("node", node, "memory_reserve_mb", during)
    own_bytes = _fixed_bytes(question, question.vm)
    if reserve is None or not all(isinstance(size, int) and size for size in sizes):
        yield Bar("may lack memory")
        return
    usable = [int(str(size)) - int(str(reserve.value)) * MIB for size in sizes]
    least_bytes = own_bytes or 0
    most_bytes = own_bytes or math.inf
    for vm in question.other_vms():
        if question.may_preempt and _gives_way(question, vm):
            continue
        if question.whereabouts.runs_on(vm, question.position) == node:
            least_bytes += _fixed_bytes(question, vm) or 0
            most_bytes += _fixed_bytes(question, vm) or math.inf
        elif question.whereabouts.may_be_on(vm, node, during):
            most_bytes += _fixed_bytes(question, vm) or math.inf
    if own_bytes and question.will_run and least_bytes > max(usable):
        lacking_mib = (least_bytes - max(usable)) / MIB
        yield Bar(f"lacks {lacking_mib:g} MiB of memory for it", reserve.since)
    elif most_bytes > min(usable):
        yield Bar("may lack memory")


def _gives_way(question: Question, vm: str) -> bool:
    """A cluster that cannot pre-empt lacks the properties for it."""
    known = question.known
    during = question.during
    own = known.number("vm", question.vm, "group.priority", during)
    other = known.number("vm", vm, "group.priority", during)
    least = known.number("cluster", "", "minimumpreemptorpriority", during)
    safe = known.number("cluster", "", "minimumneverpreemptpriority", during)
    if own is None or other is None or least is None or safe is None:
        return False
    last = question.whereabouts.stay(vm, question.position).event
    is_online = last is not None and last.id == EventId.GROUP_ONLINE
    return is_online and own >= least and other < min(own, safe)


def _fixed_bytes(question: Question, vm: str) -> int | None:
    if question.known.value("vm", vm, "dynamic_memory", question.during) is not False:
        return None
    return question.known.number("vm", vm, "memory_bytes", question.during)


def can_migrate(question: Question) -> Iterator[Bar]:
    if not question.is_live:
        return
    enabled = question.known.setting("node", question.node, "migration_enabled", question.during)
    if enabled is None:
        yield Bar("may have live migration disabled")
    elif enabled.value is False:
        yield Bar("has live migration disabled", enabled.since)


def lost_link(question: Question) -> str:
    """Return a protected switch that has no link on the node in every reading, or nothing."""
    readings = [each if isinstance(each, tuple) else () for each in question.own_fact("lost_links")]
    for link in sorted(set.intersection(*map(set, readings))):
        node, _, switch = str(link).partition(" ")
        if node == question.node:
            return switch
    return ""


def has_its_links(question: Question) -> Iterator[Bar]:
    if question.is_live and (switch := lost_link(question.at_the_end())):
        yield Bar(f"has no link on the switch {switch}")


def is_equipped(question: Question) -> Iterator[Bar]:
    """The model knows little of processors, versions and devices, so it needs nodes to be alike."""
    own = question.known.facts("node", question.node, "equipment", question.during)
    if len(own) != 1 or own != _equipment(question.record):
        yield Bar("may be unable to run it")
    if question.own_fact("has_iso") != {False}:
        yield Bar("may be unable to open its ISO")
    if not _has_switches(question):
        yield Bar("may lack its virtual switch")


@once_per_record
def _equipment(record: Record) -> set[Value]:
    """That of a node is not known while it is not connected."""
    return {line.facts.get("equipment") for line in record.lines_of(Shown)} - {None}


def _has_switches(question: Question) -> bool:
    present = question.known.names("node", question.node, "switches", question.during) or ()
    return all(
        isinstance(names, tuple) and {*map(name_key, names)} <= {*present}
        for names in question.own_fact("switches")
    )


def reaches_its_files(question: Question) -> Iterator[Bar]:
    known = question.known
    during = question.during
    if question.own_fact("is_bound") != {False} and question.own_fact("node") != {question.node}:
        yield Bar("does not have its files")
    settings = question.record.lines_about(question.vm, Settings)
    for volume in sorted({volume for line in settings for volume in line.volumes}):
        reached = known.facts("volume", volume, "reached_by", during)
        is_reached = all(isinstance(each, tuple) and question.node in each for each in reached)
        is_in_use = known.value("volume", volume, "maintenance", during) is False
        if not (is_reached and is_in_use):
            yield Bar(f"may be unable to open {volume}")
        elif known.facts("volume", volume, "state", during) != {"Online"}:
            yield Bar(f"waits for {volume}")


def is_idle(question: Question) -> Iterator[Bar]:
    """A migration holds a slot and memory on both of its nodes until they have cleaned up."""
    attempts: list[Attempt] = question.whereabouts.attempts_during(question.during)
    if any(question.node in (each.source, each.target) for each in attempts):
        yield Bar("is busy with a migration", is_brief=True)


# ---- The VM's settings


def is_a_possible_owner(question: Question) -> Iterator[Bar]:
    during = question.at_the_end().during
    if question.known.value("vm", question.vm, "clustered", during) is False:
        return
    for part in ("machine", "configuration"):
        owners = question.known.setting("vm", question.vm, f"{part}.possibleowners", during)
        if owners is None or not isinstance(owners.value, tuple):
            yield Bar("may not be a possible owner")
        elif owners.value and question.node not in owners.value:
            text = f"is not among its possible owners ({', '.join(owners.value)})"
            yield Bar(text, owners.since)


@dataclass(frozen=True, slots=True)
class Affinity:
    """A rule between a VM and its peers. Without `since`, it is not known whether it applies."""

    name: str
    peers: tuple[str, ...] = ()
    since: Line | None = None
    is_hard: bool = False
    keeps_together: bool = False
    is_by_site: bool = False


def affinities(question: Question) -> Iterator[Affinity]:
    yield from _classes(question)
    known = question.known
    during = question.during
    for rule in known.objects("affinity rule", during):
        groups = known.setting("affinity rule", rule, "groups", during)
        kind = known.value("affinity rule", rule, "type", during)
        is_enabled = known.value("affinity rule", rule, "enabled", during)
        is_soft = known.value("affinity rule", rule, "soft", during)
        if groups is None or not isinstance(groups.value, tuple):
            yield Affinity(f"the affinity rule {rule}")
        elif is_enabled is False or question.vm not in groups.value:
            continue
        elif None in (kind, is_enabled, is_soft):
            yield Affinity(f"the affinity rule {rule}")
        else:
            keeps_together = str(kind).startswith("Same")
            yield Affinity(
                name=f"the affinity rule {rule}",
                peers=tuple(vm for vm in groups.value if vm != question.vm),
                since=groups.since,
                is_hard=not (is_soft or keeps_together),
                keeps_together=keeps_together,
                is_by_site=str(kind).endswith("FaultDomain"),
            )


def _classes(question: Question) -> Iterator[Affinity]:
    known = question.known
    during = question.during
    field = "group.antiaffinityclassnames"
    own = known.setting("vm", question.vm, field, during)
    if own is None or not isinstance(own.value, tuple):
        if known.value("vm", question.vm, "clustered", during) is not False:
            yield Affinity("anti-affinity")
        return
    is_enforced = known.value("cluster", "", "clusterenforcedantiaffinity", during)
    for name in own.value:
        classes = {vm: known.names("vm", vm, field, during) for vm in question.other_vms()}
        peers = (vm for vm in classes if name_key(name) in map(name_key, classes[vm] or ()))
        yield Affinity(f"its anti-affinity class {name}", tuple(peers), own.since, is_enforced == 1)
        if is_enforced is None or None in classes.values():
            yield Affinity(f"its anti-affinity class {name}", is_hard=is_enforced != 0)


def _breaches(question: Question, rule: Affinity) -> Iterator[Bar]:
    domain = _domain(question) if rule.is_by_site else [question.node]
    if rule.since is None or domain is None:
        yield Bar(f"may break {rule.name}")
        return
    whereabouts = question.whereabouts
    places = {
        peer: whereabouts.runs_on(peer, question.position)
        if question.known.is_named(peer, question.during[0])
        else None
        for peer in rule.peers
    }
    near = [peer for peer, node in places.items() if node in domain]
    has_moved = any(whereabouts.events(peer, question.during) for peer in rule.peers)
    if rule.keeps_together:
        is_certain = not has_moved and None not in places.values()
        if places and not (near and is_certain):
            apart = ", ".join(f"{peer} on {node}" for peer, node in places.items())
            yield Bar(f"breaks {rule.name} with {apart}", rule.since if is_certain else None)
    elif near:
        is_certain = rule.is_hard or not whereabouts.events(near[0], question.during)
        text = f"breaks {rule.name} with {near[0]} on {places[near[0]]}"
        yield Bar(text, rule.since if is_certain else None)
    elif any(
        whereabouts.may_be_on(peer, node, question.during) for peer in rule.peers for node in domain
    ):
        yield Bar(f"may break {rule.name}")


def _domain(question: Question) -> list[str] | None:
    """Return the nodes of a node's site. Those without a site form one domain."""
    nodes = question.known.objects("node", question.during)
    sites = {node: question.known.setting("node", node, "site", question.during) for node in nodes}
    values = {node: site.value for node, site in sites.items() if site is not None}
    if len(values) < len(nodes) or question.node not in values:
        return None
    return [node for node in nodes if values[node] == values[question.node]]


def keeps_hard_affinity(question: Question) -> Iterator[Bar]:
    question = question.at_the_end()
    for rule in affinities(question) if question.will_run else ():
        if rule.is_hard or rule.since is None:
            yield from _breaches(question, rule)


def keeps_soft_affinity(question: Question) -> Iterator[Bar]:
    for rule in affinities(question):
        if not rule.is_hard:
            yield from _breaches(question, rule)


HARD: tuple[Constraint, ...] = (
    is_in_service,
    is_a_possible_owner,
    keeps_hard_affinity,
    has_memory,
    can_migrate,
    has_its_links,
    reaches_its_files,
    is_equipped,
    is_idle,
)


def obstacle(question: Question) -> Bar | None:
    """Return why the node may be unable to take the VM, or None if it clearly can."""
    bar = next((bar for constraint in HARD for bar in constraint(question)), None)
    if bar is None and not question.known.is_named(question.vm, question.during[0]):
        return Bar("may be unable to run it")
    is_read = question.position == math.inf or question.known.read_after(question.during[1])
    if bar is None and not is_read:
        return Bar("was not read")
    return bar
