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
from coordinator.storage.volumes import reserve
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.disks import NO_KEY, DiskId, DiskRole, DiskStatus, DiskUse, VolumeMode
from protocol.messages import GrantDisk, ToAgent, UseDisks, VolumeLocation, VolumeRemoved
from protocol.names import Member, NetworkName
from protocol.windows.personalities import Feature

RESEND_INTERVAL_S = 2.0
"""How long to wait for a message to take effect before resending it."""


@dataclass(slots=True)
class ResendLimiter:
    """Rate limiter for resends: a changed message passes at once, an identical one every
    `RESEND_INTERVAL_S`.
    """

    last_sent: dict[Hashable, tuple[object, float]] = field(default_factory=dict)

    def should_send(self, key: Hashable, message: object, now: float) -> bool:
        before, at = self.last_sent.get(key, (None, 0.0))
        if before == message and now - at < RESEND_INTERVAL_S:
            return False
        self.last_sent[key] = message, now
        return True

    def has_sent(self, key: Hashable) -> bool:
        return key in self.last_sent

    def forget_expired(self, now: float) -> None:
        """Forget the messages that may be sent again anyway."""
        self.last_sent = {
            key: (message, sent_at)
            for key, (message, sent_at) in self.last_sent.items()
            if now - sent_at < RESEND_INTERVAL_S
        }

    def retain_links(self, links: set[LinkId]) -> None:
        """Forget messages sent on closed links; they may never have arrived."""
        for key in [a for a in self.last_sent if isinstance(a, tuple) and a[0] not in links]:
            del self.last_sent[key]


class NodeStorageSync:
    """Compares each node's storage report with the desired state and resends messages until they
    match.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._resend = ResendLimiter()

    def sync(self, agent: Agent, networks: tuple[NetworkName, ...]) -> None:
        """Send a member the messages that it needs.

        Does nothing before its first storage report.
        """
        if agent.storage is None:
            return
        rows = [
            r for r in queries.sorted_disks(self._context.state) if r.role is not DiskRole.WITNESS
        ]
        self._sync_disk_list(agent, rows)
        for row in rows:
            self._sync_grant(agent, row)
            if queries.has_files(row):
                self._sync_volume_location(agent, row, networks)
        self._remove_stale_volumes(agent, rows)

    def retain_links(self, links: set[LinkId]) -> None:
        self._resend.retain_links(links)

    def _send(self, agent: Agent, key: Hashable, message: ToAgent) -> None:
        if self._resend.should_send((agent.link, key), message, self._context.state.now):
            self._context.send(agent, message)

    def _send_if_changed(self, agent: Agent, key: Hashable, message: ToAgent) -> None:
        """Send `message` only if it differs from the last one with this key."""
        known, _ = self._resend.last_sent.get((agent.link, key), (None, 0.0))
        if known != message:
            self._send(agent, key, message)

    def _sync_disk_list(self, agent: Agent, rows: list[DiskRow]) -> None:
        uses = tuple(DiskUse(row.id, row.name, row.role, row.epoch) for row in rows)
        state = self._context.state
        message = UseDisks(self._context.cluster, state.term, agent.incarnation, uses)
        statuses = [queries.status_of(agent, row.id) for row in rows]
        if any(s is not None and s.paths_up and not s.key for s in statuses):
            self._send(agent, "use", message)
        elif rows or (agent.link, "use") in self._resend.last_sent:
            self._send_if_changed(agent, "use", message)

    def _sync_grant(self, agent: Agent, row: DiskRow) -> None:
        """Record the node's registration, and grant the disk only once that write has committed."""
        status, state = queries.status_of(agent, row.id), self._context.state
        if status is None or not status.key or status.is_lost:
            return
        known = row.registrant(agent.incarnation)
        if known is not None and known.fenced_to:
            return
        if known is None or known.registrations < status.registrations:
            self._context.writer.put(
                fencing.RecordRegistration(row.id, agent.incarnation, status.registrations)
            )
        elif status.granted < status.registrations:
            message = GrantDisk(
                self._context.cluster,
                state.term,
                agent.incarnation,
                row.id,
                known.registrations,
            )
            self._send(agent, ("grant", row.id), message)

    def _sync_volume_location(
        self, agent: Agent, row: DiskRow, networks: tuple[NetworkName, ...]
    ) -> None:
        state = self._context.state
        mode = queries.mode_of(state, row)
        owner = None if mode is VolumeMode.OFFLINE else owner_of(state, row)
        root, mode = volumes_root(state.cache.cluster), mode if owner else VolumeMode.OFFLINE
        if group_disks.is_dedicated(row):
            # A VM's dedicated disk has no folder and no redirected access: I/O on other nodes
            # waits.
            root, mode = "", VolumeMode.DIRECT
            owner = owner if owner is not None and owner.incarnation == agent.incarnation else None
        is_resilient = queries.is_csv(row) and state.cache.supports(Feature.STORAGE_RESILIENCY)
        message = VolumeLocation(
            *self._context.header(agent),
            disk=row.id,
            volume=row.volume,
            root=root,
            epoch=row.epoch,
            owner=owner,
            mode=mode,
            networks=networks,
            is_resilient=is_resilient,
            save_reserves=reserve.by_folder(state, row) if row.owner == agent.node else (),
        )
        access = queries.volume_status_of(agent, row.id)
        key = ("volume", row.id)
        if access is None or (access.epoch, access.volume) != (row.epoch, row.volume):
            self._send(agent, key, message)
        else:
            self._send_if_changed(agent, key, message)

    def _remove_stale_volumes(self, agent: Agent, rows: list[DiskRow]) -> None:
        """Have the node remove the folders of volumes that no longer exist."""
        current = {row.id for row in rows if queries.has_files(row)}
        for access in agent.storage.volumes if agent.storage is not None else ():
            if access.disk not in current:
                message = VolumeRemoved(
                    *self._context.header(agent), disk=access.disk, volume=access.volume
                )
                self._send(agent, ("gone", access.disk), message)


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
