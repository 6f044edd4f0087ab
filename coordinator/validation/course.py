"""The course of a validation: what nodes are asked, one step after the other.

It is a generator that knows no clock: it yields what is to be asked and is sent what was answered,
however long that took and whoever was silent. Facts are filled in on the way.
"""

from collections.abc import Generator, Mapping
from dataclasses import dataclass

from coordinator.validation import storage, trials
from coordinator.validation.catalogue import Stage
from coordinator.validation.facts import Facts
from protocol.messages.validations import (
    DisksTried,
    Found,
    LookAround,
    Peer,
    PeersReached,
    ReachPeers,
    Surroundings,
    Task,
    TryDisks,
)
from protocol.names import NodeName

Answers = Mapping[NodeName, Found]
SILENT = "it did not answer in time."


@dataclass(frozen=True, slots=True)
class Step:
    """`tasks` are carried out by all at once, each within `patience_s`."""

    doing: str
    stage: Stage
    tasks: Mapping[NodeName, Task]
    timeout_s: float


Course = Generator[Step, Answers, None]


def course(facts: Facts, last: Stage) -> Course:
    """As far as `last`. Tests of a stage can be judged once a step of a later one is yielded."""
    names = [node.name for node in facts.measured]
    looks: dict[NodeName, Task] = {name: LookAround() for name in names}
    answers = yield Step("Each node tells of itself and its disks.", Stage.LOOK, looks, 20.0)
    for node in facts.measured:
        seen = answers.get(node.name)
        if isinstance(seen, Surroundings):
            node.seen = seen
        else:
            node.trouble = SILENT
    if last >= Stage.REACH:
        yield from _reach(facts)
    if last >= Stage.TRY:
        yield from _try(facts)


def _reach(facts: Facts) -> Course:
    """Every node tries the ways to all, itself among them."""
    peers = tuple(Peer(node.name, node.endpoint) for node in facts.measured)
    tasks: dict[NodeName, Task] = {node.name: ReachPeers(peers) for node in facts.measured}
    answers = yield Step("Nodes try every way to one another.", Stage.REACH, tasks, 10.0)
    for node in facts.measured:
        reached = answers.get(node.name)
        if isinstance(reached, PeersReached):
            node.ways = reached.ways
        else:
            node.trouble = SILENT


def _try(facts: Facts) -> Course:
    """All rounds with the disks that are free. One that has failed, or that the cluster takes into
    use meanwhile, is left alone.
    """
    nodes, disks = [node.name for node in facts.measured], storage.potential(facts)
    if not nodes or not disks:
        return
    left = list(disks)
    for now in trials.rounds(nodes):
        left = [disk for disk in left if disk not in facts.in_use]
        tried = disks if now.part is trials.Part.END else tuple(left)
        if not tried:
            continue
        tasks: dict[NodeName, Task] = {n: TryDisks(t) for n, t in now.trials(tried).items()}
        doing = f"Free disks: {now.part.value}."
        answers = yield Step(doing, Stage.TRY, tasks, 15.0)
        told = {n: one.tried for n, one in answers.items() if isinstance(one, DisksTried)}
        done = list(trials.outcome(now, tried, told))
        facts.tried += done
        wrong = {one.tried.disk for one in done if not one.is_right}
        left = [disk for disk in left if disk not in wrong]


def leaving(facts: Facts) -> Step:
    """Where a course ends early: no key is left on any disk."""
    disks = storage.potential(facts)
    trials_of = trials.leaving([node.name for node in facts.measured]).trials(disks)
    tasks: dict[NodeName, Task] = {node: TryDisks(tried) for node, tried in trials_of.items()}
    return Step("Disks are left as they were.", Stage.TRY, tasks, 0.0)
