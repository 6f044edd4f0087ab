"""The sequence of measurement steps in a validation.

It is a generator without a clock: it yields each step's tasks, is sent the answers that arrived,
and fills in the facts as it goes. The caller handles timeouts.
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
SILENT = "it did not respond in time."


@dataclass(frozen=True, slots=True)
class Step:
    """One task per node. All run concurrently and must finish within `timeout_s`."""

    doing: str
    stage: Stage
    tasks: Mapping[NodeName, Task]
    timeout_s: float


Course = Generator[Step, Answers, None]


def course(facts: Facts, last: Stage) -> Course:
    """Yield the steps up to stage `last`.

    A stage's tests can be evaluated as soon as a step of a later stage is yielded.
    """
    names = [node.name for node in facts.measured]
    looks: dict[NodeName, Task] = {name: LookAround() for name in names}
    answers = yield Step("Collecting the inventory of nodes and disks.", Stage.LOOK, looks, 20.0)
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
    """Have every node test its paths to all nodes, including itself."""
    peers = tuple(Peer(node.name, node.endpoint) for node in facts.measured)
    tasks: dict[NodeName, Task] = {node.name: ReachPeers(peers) for node in facts.measured}
    answers = yield Step("Testing connectivity between nodes.", Stage.REACH, tasks, 10.0)
    for node in facts.measured:
        reached = answers.get(node.name)
        if isinstance(reached, PeersReached):
            node.ways = reached.ways
        else:
            node.trouble = SILENT


def _try(facts: Facts) -> Course:
    """Run all test rounds on the unused disks.

    A disk that fails a round, or that the cluster starts to use, is dropped from later rounds.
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
        doing = f"{now.part.value}."
        answers = yield Step(doing, Stage.TRY, tasks, 15.0)
        told = {n: one.tried for n, one in answers.items() if isinstance(one, DisksTried)}
        done = list(trials.outcome(now, tried, told))
        facts.tried += done
        wrong = {one.tried.disk for one in done if not one.is_right}
        left = [disk for disk in left if disk not in wrong]


def leaving(facts: Facts) -> Step:
    """Return the step that removes all test keys from the disks, for a validation that ends
    early.
    """
    disks = storage.potential(facts)
    trials_of = trials.leaving([node.name for node in facts.measured]).trials(disks)
    tasks: dict[NodeName, Task] = {node: TryDisks(tried) for node, tried in trials_of.items()}
    return Step("Removing test keys from the disks.", Stage.TRY, tasks, 0.0)
