"""The CSV owner state machine: one disk at one epoch, from acquisition to release.

```text
reserving    check who holds the reservation: nobody, a member, or a fenced node
mounting     replay the journal and write the epoch
owned        serve clients, if the disk has a volume
quiescing    admit no new requests; finish and flush the admitted ones
unmounting
over         nothing more happens at this epoch
```

Safety does not depend on a deposed owner noticing: the disk rejects its commands, and it serves
clients only while its lease lasts (`check_request`).
"""

import enum
from collections.abc import Collection
from dataclasses import dataclass

from agent.storage.csv import owner_events
from agent.storage.csv.owner_events import Denied, OwnerAction, OwnerEvent
from protocol.disks import GENERATION_LAST, KEY_BYTES, FenceTarget, RegistrationKey, key_prefix
from protocol.messages import ReadFile, VolumeRequest, WriteFile
from protocol.names import ClusterId, Epoch, Incarnation, VolumeName

NOT_OWNER = "not-owner"
"""Denial code that tells the client to wait for a new epoch."""

NOT_REDIRECTED = "not-redirected"
NO_LEASE = "no-lease"
FENCED = "fenced"


class OwnerPhase(enum.Enum):
    RESERVING = "reserving"
    MOUNTING = "mounting"
    OWNED = "owned"
    QUIESCING = "quiescing"
    UNMOUNTING = "unmounting"
    OVER = "over"


@dataclass(slots=True)
class Client:
    """A node that uses the volume."""

    is_redirected: bool = False
    generation: int = 0
    """The node's keys up to this generation have been removed from the disk."""


class VolumeOwner:
    """The owner state machine of one disk.

    Pass events to `handle` and execute the actions in order. Call `check_request` before serving a
    request.
    """

    def __init__(
        self,
        cluster: ClusterId,
        me: Incarnation,
        key: RegistrationKey,
        epoch: Epoch,
        members: Collection[Incarnation],
    ) -> None:
        self.cluster = cluster
        self.me = me
        self.key = key
        self.epoch = epoch
        self.phase = OwnerPhase.RESERVING
        self.volume = VolumeName("")
        self.is_mounted = False
        self.clients: dict[Incarnation, Client] = {}
        self._members = frozenset(members)
        self._fenced: set[Incarnation] = set()
        self._keys: tuple[RegistrationKey, ...] = ()
        self._waiting: dict[int, Incarnation] = {}
        self._clear = False
        self._is_private = False
        self._keeps_disk = False
        """Whether this node keeps the disk after the current unmount."""

    # ---- entry point

    def handle(self, event: OwnerEvent) -> list[OwnerAction]:
        if self.phase is OwnerPhase.OVER:
            return self._handle_after_end(event)
        match event:
            case owner_events.OwnOrdered(volume, is_private):
                self._is_private = is_private
                return self._on_own_order(volume)
            case owner_events.ReservationRead(holder, keys) if self.phase is OwnerPhase.RESERVING:
                return self._on_reservation_read(holder, keys)
            case owner_events.Reserved() if self.phase is OwnerPhase.RESERVING:
                return self._mount_or_own()
            case owner_events.Mounted(holders) if self.phase is OwnerPhase.MOUNTING:
                return self._on_mounted(holders)
            case owner_events.Faulted(reason, is_refusal):
                return self._on_fault(reason, is_refusal)
            case owner_events.ReleaseOrdered(clear):
                return self._release(clear)
            case owner_events.Quiesced() if self.phase is OwnerPhase.QUIESCING:
                self.phase = OwnerPhase.UNMOUNTING
                return [owner_events.Unmount(self._clear)]
            case owner_events.Unmounted() if self.phase is OwnerPhase.UNMOUNTING:
                self.is_mounted = False
                if self._keeps_disk:
                    self._keeps_disk = False
                    return self._mount_or_own()
                return self._finish(owner_events.ReportReleased(is_clean=True))
            case owner_events.MembersChanged(members):
                return self._on_members_changed(members)
            case _:
                return self._handle_client_event(event)

    def start(self, volume: VolumeName, is_private: bool = False) -> list[OwnerAction]:
        self.volume, self._is_private = volume, is_private
        return [owner_events.ReadReservation()]

    def _handle_after_end(self, event: OwnerEvent) -> list[OwnerAction]:
        match event:
            case owner_events.ReleaseOrdered():
                return [owner_events.ReportReleased(is_clean=True)]
            case owner_events.RedirectRequested(_, _, token) | owner_events.DirectRequested(
                _, token
            ):
                return [owner_events.ReplyToClient(token, self._not_owned_reason())]
            case _:
                return []

    # ---- acquiring

    def _on_own_order(self, volume: VolumeName) -> list[OwnerAction]:
        """Handle a repeated order, mounting or unmounting if the disk gained or lost a volume.

        Renaming the volume's folder changes nothing on the disk.
        """
        self.volume = volume
        if self.phase is not OwnerPhase.OWNED:
            return []
        if self.is_mounted and not volume:
            self.phase, self._keeps_disk = OwnerPhase.QUIESCING, True
            return [
                *self._drop_all("The disk is no longer a shared volume."),
                owner_events.Quiesce(),
            ]
        return self._mount_or_own()

    def _on_reservation_read(
        self, holder: RegistrationKey | None, keys: tuple[RegistrationKey, ...]
    ) -> list[OwnerAction]:
        self._keys = keys
        if self.key not in keys:
            return self._on_fault("This node is no longer registered with the disk.", True)
        if holder is None:
            return [owner_events.Reserve()]
        incarnations = {key_prefix(self.cluster, member) for member in self._members}
        if holder == self.key or holder[: KEY_BYTES - 1] in incarnations:
            return (
                self._mount_or_own()
            )  # any member may hold it; keeping it avoids an unreserved gap
        return [owner_events.PreemptReservation(holder)]

    def _mount_or_own(self) -> list[OwnerAction]:
        if self.volume and not self.is_mounted:
            self.phase = OwnerPhase.MOUNTING
            return [owner_events.Mount()]
        self.phase = OwnerPhase.OWNED
        return [owner_events.ReportAcquired()]

    def _on_mounted(self, holders: tuple[str, ...]) -> list[OwnerAction]:
        """Revoke the grants of holders without a key: they cannot write and must reopen.

        On a VM's private disk, revoke all grants, because the VM is paused while the disk moves.
        """
        self.is_mounted, self.phase = True, OwnerPhase.OWNED
        registered = {key[: KEY_BYTES - 1] for key in self._keys}
        revoked = [
            holder
            for holder in holders
            if self._is_private or key_prefix(self.cluster, Incarnation(holder)) not in registered
        ]
        return [
            *(owner_events.RevokeGrants(holder) for holder in revoked),
            owner_events.ReportAcquired(),
        ]

    # ---- releasing

    def _release(self, clear: bool) -> list[OwnerAction]:
        self._clear, self._keeps_disk = self._clear or clear, False
        match self.phase:
            case OwnerPhase.OWNED:
                self.phase = OwnerPhase.QUIESCING
                return [
                    *self._drop_all("The volume is moving to another owner."),
                    owner_events.Quiesce(),
                ]
            case OwnerPhase.RESERVING | OwnerPhase.MOUNTING:
                # In-flight commands may still write until the key is preempted, so this is unclean.
                return self._finish(
                    owner_events.ReportReleased(
                        False, "The disk was released while it was being mounted."
                    )
                )
            case _:
                return []

    def _on_fault(self, reason: str, is_refusal: bool) -> list[OwnerAction]:
        """End ownership. An interrupted mount is unclean, because its writes may still arrive."""
        match self.phase:
            case OwnerPhase.RESERVING:
                return self._finish(
                    owner_events.ReportAcquired(reason or "The disk could not be acquired.")
                )
            case OwnerPhase.MOUNTING if is_refusal:
                return self._finish(
                    owner_events.ReportAcquired(reason or "The volume could not be mounted.")
                )
            case _:
                return self._finish(owner_events.ReportReleased(False, reason))

    def _finish(self, report: OwnerAction) -> list[OwnerAction]:
        out = self._drop_all(self._not_owned_reason())
        self.phase, self.is_mounted = OwnerPhase.OVER, False
        return [*out, report]

    def _drop_all(self, reason: str) -> list[OwnerAction]:
        waiting, self._waiting = self._waiting, {}
        out: list[OwnerAction] = [
            owner_events.ReplyToClient(token, reason) for token in sorted(waiting)
        ]
        out += [owner_events.DropClient(client, reason) for client in sorted(self.clients)]
        self.clients.clear()
        return out

    def _not_owned_reason(self) -> str:
        return f"This node does not own the volume at epoch {self.epoch}."

    # ---- clients

    def _handle_client_event(self, event: OwnerEvent) -> list[OwnerAction]:
        match event:
            case owner_events.ClientAttached(incarnation) if self.phase is OwnerPhase.OWNED:
                # Keep its state: this may be the same client on another network.
                self.clients.setdefault(incarnation, Client())
            case owner_events.RedirectRequested(incarnation, generation, token):
                return self._on_redirect_requested(incarnation, generation, token)
            case owner_events.DirectRequested(incarnation, token):
                if (client := self.clients.get(incarnation)) is None:
                    return [owner_events.ReplyToClient(token, self._not_owned_reason())]
                client.is_redirected = False
                return [owner_events.ReplyToClient(token)]
            case owner_events.KeysRemoved(incarnation, generation, token):
                if (client := self.clients.get(incarnation)) is not None:
                    client.is_redirected = True
                    client.generation = max(client.generation, generation)
                return self._reply(token, "")
            case owner_events.KeyRemovalFailed(_, token, reason):
                return self._reply(token, reason)
            case owner_events.FenceOrdered(incarnations):
                return self._on_fence_ordered(incarnations)
            case owner_events.FenceCompleted(incarnations) if self.is_mounted:
                return [
                    owner_events.RevokeGrants(peer)
                    for peer in sorted(_fully_fenced(incarnations) - {self.me})
                ]
            case _:
                pass  # stale result from an earlier phase
        return []

    def _on_redirect_requested(
        self, incarnation: Incarnation, generation: int, token: int
    ) -> list[OwnerAction]:
        client = self.clients.get(incarnation)
        if client is None:
            return [owner_events.ReplyToClient(token, self._not_owned_reason())]
        if generation <= client.generation:
            client.is_redirected = True
            return [owner_events.ReplyToClient(token)]
        self._waiting[token] = incarnation
        return [owner_events.RemoveKeys(incarnation, generation, token)]

    def _reply(self, token: int, reason: str) -> list[OwnerAction]:
        if self._waiting.pop(token, None) is None:
            return []
        return [owner_events.ReplyToClient(token, reason)]

    def _on_fence_ordered(self, incarnations: Collection[FenceTarget]) -> list[OwnerAction]:
        """Disconnect fenced incarnations.

        A redirected client has no key to preempt, so only the owner can stop it. An incarnation
        that loses only some key generations stays connected. Grants remain until the keys are gone,
        so that their blocks are not reused earlier.
        """
        out: list[OwnerAction] = []
        for peer in sorted(_fully_fenced(incarnations) - {self.me}):
            self._fenced.add(peer)
            out += self._drop_client(peer, "The node was fenced from the disk.")
        return out

    def _on_members_changed(self, members: frozenset[Incarnation]) -> list[OwnerAction]:
        self._members = members
        out: list[OwnerAction] = []
        for peer in sorted(set(self.clients) - members):
            out += self._drop_client(peer, "The node is no longer in the view.")
        return out

    def _drop_client(self, peer: Incarnation, reason: str) -> list[OwnerAction]:
        tokens = sorted(token for token, waiter in self._waiting.items() if waiter == peer)
        out: list[OwnerAction] = []
        for token in tokens:
            out += self._reply(token, reason)
        if self.clients.pop(peer, None) is not None:
            out.append(owner_events.DropClient(peer, reason))
        return out

    # ---- admission

    def check_attach(self, incarnation: Incarnation) -> Denied | None:
        """Return why this node may not attach, or None if it may."""
        if self.phase is not OwnerPhase.OWNED or not self.is_mounted:
            return Denied(NOT_OWNER, self._not_owned_reason())
        if incarnation in self._fenced:
            return Denied(FENCED, f"{incarnation} was fenced from the disk.")
        if self._members and incarnation not in self._members:
            return Denied(NOT_OWNER, f"{incarnation} is not in the owner's view.")
        return None

    def check_request(
        self, incarnation: Incarnation, request: VolumeRequest, has_lease: bool
    ) -> Denied | None:
        """Return why a client's request is denied, or None if it may be served."""
        if (denied := self.check_attach(incarnation)) is not None:
            return denied
        client = self.clients.get(incarnation)
        if client is None:
            return Denied(NOT_OWNER, f"{incarnation} is not connected to the volume.")
        if not has_lease:
            return Denied(NO_LEASE, "The owner currently has no lease and cannot serve requests.")
        if isinstance(request, ReadFile | WriteFile) and not client.is_redirected:
            return Denied(NOT_REDIRECTED, "Send Redirect first: direct I/O may still be in flight.")
        return None


def _fully_fenced(incarnations: Collection[FenceTarget]) -> set[Incarnation]:
    """Return the incarnations that are fenced for all key generations."""
    return {peer.incarnation for peer in incarnations if peer.generation == GENERATION_LAST}


def keys_to_fence(
    cluster: ClusterId, incarnations: Collection[FenceTarget], keys: Collection[RegistrationKey]
) -> list[RegistrationKey]:
    """Return the `keys` that belong to these incarnations, each up to its fenced generation."""
    generations = {key_prefix(cluster, peer.incarnation): peer.generation for peer in incarnations}
    return [key for key in keys if key[-1] <= generations.get(key[: KEY_BYTES - 1], -1)]
