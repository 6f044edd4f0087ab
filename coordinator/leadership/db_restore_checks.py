"""Checks whether a database copy may replace the store's content.

Every node configured in the copy must have reported, and none may know of anything newer. Then the
copy's vote configuration is the latest ever committed, because a successor would have needed one of
those nodes. All possible VM owners have reported, and the copy covers what they run.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.leadership import staleness
from coordinator.store.cache import StoreCache
from coordinator.store.database import Snapshot
from coordinator.txn.state import LEAP_MAX, CoreState
from protocol.names import NodeName, VmName


@dataclass(frozen=True, slots=True)
class AwaitingNodes:
    """The restore must wait for `nodes`, or, if empty, for any node to read the witness record."""

    nodes: tuple[NodeName, ...]


@dataclass(frozen=True, slots=True)
class Unusable:
    """The copy cannot be restored, regardless of further reports."""

    reason: str


def check_restore(state: CoreState, snapshot: Snapshot) -> AwaitingNodes | Unusable | None:
    """Return what prevents restoring the copy, or None if it can be restored now."""
    agents = [agent for agent in state.agents if agent.hello.cluster == snapshot.cluster]
    for reason in (
        *_conflicts_with_agents(snapshot.cache, agents),
        *_conflicts_with_store(snapshot.cache, state.cache),
    ):
        return Unusable(reason)
    # A node that lost its own record remembers nothing, so it does not count as having reported.
    connected = {agent.node for agent in agents}
    missing = tuple(sorted(snapshot.cache.nodes.keys() - connected))
    if missing:
        return AwaitingNodes(missing)
    if not any(agent.witness is not None and agent.witness.newest_index for agent in agents):
        return AwaitingNodes(())
    return None


def _conflicts_with_agents(cache: StoreCache, agents: list[Agent]) -> Iterator[str]:
    """Yield each way in which the agents or the witness are ahead of the copy."""
    view = cache.view
    assert view is not None, "a snapshot has a view"
    reported = [staleness.reported_numbers(agent) for agent in agents]
    for agent, (number, index) in zip(agents, reported, strict=True):
        if number > view.view.number:
            yield f"{agent.node} knows of view {number}, but the copy has view {view.view.number}"
        if index > view.view.votes.index:
            yield (
                f"{agent.node} knows of vote configuration {index}, but the copy has "
                f"{view.view.votes.index}"
            )
        for report in agent.hello.vms:
            epoch = _epoch(cache, report.vm)
            if report.epoch > epoch:
                yield (
                    f"{agent.node} has {report.vm} at epoch {report.epoch}, but the copy has "
                    f"epoch {epoch}"
                )
        for attempt in agent.hello.attempts:
            if attempt.attempt > cache.counter.attempts:
                yield f"{agent.node} is part of attempt {attempt.attempt}, which the copy lacks"
    newest = (max((n for n, _ in reported), default=0), max((i for _, i in reported), default=0))
    if reported and (
        view.view.number > newest[0] + LEAP_MAX or view.view.votes.index > newest[1] + LEAP_MAX
    ):
        yield "its view or vote numbers are implausibly high for this cluster"


def _conflicts_with_store(cache: StoreCache, store: StoreCache) -> Iterator[str]:
    """Yield each way in which the store contradicts the copy or is ahead of it."""
    cluster = cache.cluster
    assert cluster is not None, "a snapshot has a cluster"
    if store.cluster is not None and store.cluster.id != cluster.id:
        yield f"it belongs to cluster {cluster.id}"
    if store.view is not None and cache.view is not None:
        if store.view.view.number > cache.view.view.number:
            yield f"the store has view {store.view.view.number}"
        if store.view.view.votes.index > cache.view.view.votes.index:
            yield f"the store has vote configuration {store.view.view.votes.index}"
    if store.counter.attempts > cache.counter.attempts:
        yield f"the store has attempt {store.counter.attempts}"
    for name, vm in store.vms.items():
        if vm.epoch > _epoch(cache, name):
            yield f"the store has {name} at epoch {vm.epoch}"
    for name, tombstone in store.deleted.items():
        if tombstone.epoch > _epoch(cache, name):
            yield f"the store has {name} deleted at epoch {tombstone.epoch}"


def _epoch(cache: StoreCache, name: VmName) -> int:
    """Return the latest epoch of an existing or deleted VM.

    An unknown VM may have lost its tombstone, which was below the epoch floor.
    """
    rows = cache.vms.get(name), cache.deleted.get(name)
    epochs = [int(row.epoch) for row in rows if row is not None]
    return max(epochs, default=cache.counter.epoch_floor - 1)
