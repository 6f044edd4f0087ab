"""Keep each node's storage configuration in sync: disks to register with, grants and volume
locations.
"""

from collections.abc import Hashable
from dataclasses import dataclass, field, replace

from coordinator.connectivity.agents import Agent
from coordinator.events import LinkId
from coordinator.networks.networks import (
    csv_order,
    current_networks,
    health_by_network,
    with_all_addresses,
)
from coordinator.storage.disks import fencing, queries
from coordinator.storage.vm import group_disks
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.disks import NO_KEY, DiskId, DiskRole, DiskStatus, DiskUse, VolumeMode
from protocol.messages import GrantDisk, ToAgent, UseDisks, VolumeLocation, VolumeRemoved
from protocol.names import Member, NetworkName

ASK_AGAIN_S = 2.0
"""How long to wait for a message to take effect before resending it."""


@dataclass(slots=True)
class Pace:
    """Rate limiter for resends: a changed message passes at once, an identical one every
    `RESEND_INTERVAL_S`.
    """

    said: dict[Hashable, tuple[object, float]] = field(default_factory=dict)

    def may_say(self, about: Hashable, words: object, now: float) -> bool:
        before, at = self.said.get(about, (None, 0.0))
        if before == words and now - at < ASK_AGAIN_S:
            return False
        self.said[about] = words, now
        return True

    def has_said(self, about: Hashable) -> bool:
        return about in self.said

    def keep(self, links: set[LinkId]) -> None:
        """Forget messages sent on closed links; they may never have arrived."""
        for about in [a for a in self.said if isinstance(a, tuple) and a[0] not in links]:
            del self.said[about]


class Telling:
    """Compares each node's storage report with the desired state and resends messages until they
    match.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pace = Pace()

    def tell(self, agent: Agent, networks: tuple[NetworkName, ...]) -> None:
        """Send a member the messages that it needs.

        Does nothing before its first storage report.
        """
        if agent.storage is None:
            return
        rows = [r for r in queries.ordered(self._context.state) if r.role is not DiskRole.WITNESS]
        self._use(agent, rows)
        for row in rows:
            self._grant(agent, row)
            if queries.has_files(row):
                self._place(agent, row, networks)
        self._tidy(agent, rows)

    def forget_links(self, links: set[LinkId]) -> None:
        self._pace.keep(links)

    def _say(self, agent: Agent, about: Hashable, message: ToAgent) -> None:
        if self._pace.may_say((agent.link, about), message, self._context.state.now):
            self._context.send(agent, message)

    def _once(self, agent: Agent, about: Hashable, message: ToAgent) -> None:
        """Send `message` only if it differs from the last one with this key."""
        known, _ = self._pace.said.get((agent.link, about), (None, 0.0))
        if known != message:
            self._say(agent, about, message)

    def _use(self, agent: Agent, rows: list[DiskRow]) -> None:
        uses = tuple(DiskUse(row.id, row.name, row.role, row.epoch) for row in rows)
        state = self._context.state
        message = UseDisks(self._context.cluster, state.term, agent.incarnation, uses)
        statuses = [queries.status_of(agent, row.id) for row in rows]
        if any(s is not None and s.paths_up and not s.key and not s.is_lost for s in statuses):
            self._say(agent, "use", message)
        elif rows or (agent.link, "use") in self._pace.said:
            self._once(agent, "use", message)

    def _grant(self, agent: Agent, row: DiskRow) -> None:
        """Record the node's registration, and grant the disk only once that write has committed."""
        status, state = queries.status_of(agent, row.id), self._context.state
        if status is None or not status.key or status.is_lost:
            return
        known = row.registrant(agent.incarnation)
        if known is not None and known.fenced_to:
            return
        if known is None or known.registrations < status.registrations:
            self._context.writer.put(fencing.Admit(row.id, agent.incarnation, status.registrations))
        elif status.granted < status.registrations:
            message = GrantDisk(
                self._context.cluster,
                state.term,
                agent.incarnation,
                row.id,
                known.registrations,
            )
            self._say(agent, ("grant", row.id), message)

    def _place(self, agent: Agent, row: DiskRow, networks: tuple[NetworkName, ...]) -> None:
        state = self._context.state
        mode = queries.mode_of(state, row)
        owner = None if mode is VolumeMode.OFFLINE else owner_of(state, row)
        head = self._context.cluster, state.term, agent.incarnation
        root, mode = volumes_root(state.cache.cluster), mode if owner else VolumeMode.OFFLINE
        if group_disks.is_private(row):
            # A VM's dedicated disk has no folder and no redirected access: I/O on other nodes
            # waits.
            root, mode = "", VolumeMode.DIRECT
            owner = owner if owner is not None and owner.incarnation == agent.incarnation else None
        message = VolumeLocation(*head, row.id, row.volume, root, row.epoch, owner, mode, networks)
        access = queries.access_of(agent, row.id)
        about = ("volume", row.id)
        if access is None or (access.epoch, access.volume) != (row.epoch, row.volume):
            self._say(agent, about, message)
        else:
            self._once(agent, about, message)

    def _tidy(self, agent: Agent, rows: list[DiskRow]) -> None:
        """Have the node remove the folders of volumes that no longer exist."""
        here = {row.id for row in rows if queries.has_files(row)}
        for access in agent.storage.volumes if agent.storage is not None else ():
            if access.disk not in here:
                state = self._context.state
                head = self._context.cluster, state.term, agent.incarnation
                message = VolumeRemoved(*head, access.disk, access.volume)
                self._say(agent, ("gone", access.disk), message)


def owner_of(state: CoreState, row: DiskRow) -> Member | None:
    """Return the disk's owner as a member with all its addresses, or None if it has no owner."""
    if not row.is_served or state.committed_view is None:
        return None
    for member in state.committed_view.members:
        if member.node == row.owner and member.incarnation == row.owner_incarnation:
            return with_all_addresses(state, member)
    return None


def networks_for_csv(state: CoreState) -> tuple[NetworkName, ...]:
    """Return the network that carries CSV traffic, followed by the others in failover order."""
    return csv_order(current_networks(state), health_by_network(state))


def without_key(status: DiskStatus, disk: DiskId) -> DiskStatus:
    """Return `status` without its key if it describes `disk`; used until the node reports again."""
    return replace(status, key=NO_KEY, granted=0) if status.disk == disk else status
