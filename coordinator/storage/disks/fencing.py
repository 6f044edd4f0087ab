"""Whose keys have to go from a disk before it, or anything on it, is given to somebody else."""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, Registrant, disk_key
from coordinator.store.rows import VIEW
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import GENERATION_LAST, DiskId, FenceTarget
from protocol.names import Incarnation

STRANGERS_MAX = 64
"""So many lives that left, and were never granted the disk, have their keys removed as well."""


def members(state: CoreState) -> frozenset[Incarnation]:
    """The lives of the held view; none while no view holds."""
    return frozenset(
        m.incarnation for m in (state.committed_view.members if state.committed_view else ())
    )


def departed(state: CoreState, row: DiskRow) -> list[FenceTarget]:
    """Registrants whose keys must go: lives that the held view has not, and those that are marked.

    Nothing that is on the disk moves while there is one. Without a held view nobody is fenced, for
    then nobody is known to be out.
    """
    if state.committed_view is None:
        return []
    inside, found = members(state), []
    for registrant in row.registrants:
        if registrant.incarnation not in inside:
            found.append(FenceTarget(registrant.incarnation, GENERATION_LAST))
        elif registrant.fenced_to:
            found.append(FenceTarget(registrant.incarnation, registrant.fenced_to))
    return found


def may_move(state: CoreState, row: DiskRow) -> bool:
    """The disk and what is on it may be given to somebody: every registrant is a member."""
    return state.committed_view is not None and not departed(state, row)


def order_for(state: CoreState, row: DiskRow) -> tuple[FenceTarget, ...]:
    """What a fencer is told: who has to go, and lives that left and may have registered."""
    wanted = departed(state, row)
    if not wanted:
        return ()
    named = {incarnation.incarnation for incarnation in wanted}
    left = () if state.cache.view is None else state.cache.view.left[-STRANGERS_MAX:]
    inside = members(state)
    more = [
        FenceTarget(incarnation)
        for incarnation in left
        if incarnation not in named and incarnation not in inside
    ]
    return (*wanted, *more)


def fencer(
    state: CoreState, row: DiskRow, lives: tuple[FenceTarget, ...], turn: int = 0
) -> Agent | None:
    """A member with a path and a key of its own on the disk: its owner whenever it can.

    The owner also ends what it did for these lives as redirected ones. If it does not answer, the
    others have their `turn`: files that VMs open under a newer epoch are closed to older ones.
    """
    out = {incarnation.incarnation: incarnation.generation for incarnation in lives}
    able = []
    for agent in queries.members(state):
        status = queries.status_of(agent, row.id)
        if status is None or not status.paths_up or not status.key or status.is_lost:
            continue
        owns = row.is_served and agent.incarnation == row.owner_incarnation
        # One that gave a key up may have the next, and be the only one that can remove the first.
        if status.key[-1] <= out.get(agent.incarnation, 0):
            continue
        if owns or state.may_own(agent.node, agent.incarnation):
            able.append((not owns, agent.incarnation in out, agent.node, agent))
    able.sort(key=lambda one: one[:3])
    return able[turn % len(able)][3] if able else None


@dataclass(frozen=True, slots=True)
class Admit(InternalPlan):
    """A member has registered: write it before it is granted the disk.

    The write is guarded by the term and by the view, so that nobody who was put out, and no leader
    who was deposed, can make a registration count that was made behind a fence.
    """

    disk: DiskId
    incarnation: Incarnation
    registrations: int

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not self._is_member(core_state):
            return None
        known = row.registrant(self.incarnation)
        if known is not None and (known.fenced_to or known.registrations >= self.registrations):
            return None
        others = tuple(r for r in row.registrants if r.incarnation != self.incarnation)
        admitted = replace(
            row, registrants=(*others, Registrant(self.incarnation, self.registrations))
        )
        return WriteSet(read_set=(VIEW,), puts=((disk_key(row.id), admitted.data()),))

    def _is_member(self, state: CoreState) -> bool:
        view = state.cache.view
        return (
            view is not None
            and self.incarnation in members(state)
            and any(member.incarnation == self.incarnation for member in view.view.members)
        )


@dataclass(frozen=True, slots=True)
class TakeFenced(InternalPlan):
    """A member has seen that no key of `lives` is left: they are registrants no more."""

    disk: DiskId
    lives: tuple[FenceTarget, ...]

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None:
            return None
        done = {incarnation.incarnation: incarnation.generation for incarnation in self.lives}
        out = departed(core_state, row)
        gone = [
            wanted.incarnation
            for wanted in out
            if done.get(wanted.incarnation, 0) >= wanted.generation
        ]
        if not gone:
            return None
        # Who lives on may have its next key already: it stays one who has to be fenced if it goes.
        alive = {wanted.incarnation for wanted in out if wanted.generation < GENERATION_LAST}
        kept = tuple(
            replace(r, fenced_to=0) if r.incarnation in gone else r
            for r in row.registrants
            if r.incarnation not in gone or r.incarnation in alive
        )
        log_entry = entries.disk_fenced(row.name, tuple(gone))
        fenced = replace(row, registrants=kept)
        return WriteSet(
            read_set=(VIEW,), puts=((disk_key(row.id), fenced.data()),), log_entries=(log_entry,)
        )


@dataclass(frozen=True, slots=True)
class Banish(InternalPlan):
    """A member says that its key was refused: its keys have to go, whoever took the one."""

    disk: DiskId
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        known = None if row is None else row.registrant(self.incarnation)
        if row is None or known is None or known.fenced_to >= GENERATION_LAST:
            return None
        marked = marked_row(row, self.incarnation, GENERATION_LAST)
        return WriteSet(puts=((disk_key(row.id), marked.data()),))


def marked_row(row: DiskRow, incarnation: Incarnation, generation: int) -> DiskRow:
    """`row` with the keys of `life` up to `generation` to be fenced."""
    registrants = tuple(
        replace(r, fenced_to=max(r.fenced_to, generation)) if r.incarnation == incarnation else r
        for r in row.registrants
    )
    return replace(row, registrants=registrants)
