"""The CSV client state machine: chooses direct, redirected or queued I/O for one volume.

Events update the volume's placement, the connection to the owner and the state of the disk. After
each event, the machine takes one step from the mode that the owner has agreed to towards the
desired mode. File I/O waits during a step, so all I/O in the old mode has ended, or been aborted by
the owner, before any starts in the new mode.

```text
queued       no owner serves the volume yet              I/O waits (event 5120)
switching    draining, or waiting for the owner's reply  I/O waits
direct       the owner has agreed and a path is up       to the disk
redirected   the owner has aborted in-flight I/O         through the owner (event 5121)
ended        the disk is lost for this incarnation, or in maintenance mode
```
"""

import enum
from dataclasses import dataclass, replace

from agent.storage.csv import client_events
from agent.storage.csv.client_events import ClientAction, ClientEvent, Place, Way
from agent.storage.csvfs.extents import Extent, runs
from protocol.disks import GENERATION_LAST, VolumeAccess, VolumeMode
from protocol.names import Epoch, Incarnation

NOT_PLACED = "The coordinator has not yet announced the volume's owner."


class Phase(enum.Enum):
    QUEUED = "no owner serves the volume yet"
    SWITCHING = "changing between direct and redirected I/O"
    DIRECT = "directly to the disk"
    REDIRECTED = "through the owner"
    MAINTENANCE = "in maintenance mode"
    LOST = "the disk is lost for this incarnation"


class _Agreed(enum.Enum):
    """The I/O mode that the owner has agreed to, for the current epoch and connection."""

    NOTHING = enum.auto()
    DIRECT = enum.auto()
    REDIRECTED = enum.auto()


class _Step(enum.Enum):
    NONE = enum.auto()
    DRAINING = enum.auto()
    ASKING = enum.auto()


@dataclass(slots=True)
class OpenFile:
    """A file that is open on this node. It stays open when the volume's owner changes."""

    wanted: client_events.FileWanted
    epoch: Epoch | None = None
    """The epoch of the owner that opened it, or None if none has yet."""

    grant: int = 0
    size_bytes: int = 0
    extents: tuple[Extent, ...] = ()
    is_current: bool = True
    """Whether `extents` reflect all writes. Redirected writes make them stale."""

    refusal: tuple[str, str] | None = None


class VolumeClient:
    """The client state machine of one volume. It performs no I/O and has no clock.

    Pass events to `handle`, and call `route` for each read and write.
    """

    def __init__(self, me: Incarnation) -> None:
        self.me = me
        self.place: Place | None = None
        self.phase = Phase.QUEUED
        self.reason = NOT_PLACED
        self.turn = 1
        """Incremented on every phase change, to recognise I/O that started in an earlier mode."""

        self.disk = client_events.DiskSeen(
            0, is_usable=False, reason="No path to the disk has been found yet."
        )
        self.files: dict[int, OpenFile] = {}
        self.is_reached = False
        """Whether the current owner is connected, or is being reconnected."""

        self._agreed = _Agreed.NOTHING
        self._step = _Step.NONE
        self._gave_up = 0
        """The newest key generation that this node has given up."""

        self._doubted = 0
        """The newest key generation with I/O that ended unanswered, whenever it started.

        That I/O may still reach the disk, so direct I/O stops until the key is removed.
        """

        self._direct_under, self._direct_since = 0, 0
        """The key generation of the current or last direct phase, and its first `mode_seq`."""

        self._was_redirected = False

        self._shown: tuple[VolumeAccess, str] | None = None

    # ---- entry point

    def handle(self, event: ClientEvent) -> list[ClientAction]:
        out = self._handle(event)
        out += self._steer()
        shown = (self.access, self.reason)
        if shown != self._shown:
            self._shown = shown
            out.append(client_events.Show(*shown))
        return out

    @property
    def epoch(self) -> Epoch:
        return Epoch(0) if self.place is None else self.place.epoch

    @property
    def is_owner(self) -> bool:
        return self.place is not None and self.place.owner == self.me

    @property
    def access(self) -> VolumeAccess:
        match self.phase:
            case Phase.DIRECT:
                return VolumeAccess.DIRECT
            case Phase.REDIRECTED | Phase.SWITCHING:
                return VolumeAccess.REDIRECTED
            case Phase.MAINTENANCE:
                return VolumeAccess.MAINTENANCE
            case Phase.LOST:
                return VolumeAccess.OFFLINE
            case Phase.QUEUED:
                is_off = self.place is not None and self.place.mode is VolumeMode.OFFLINE
                return VolumeAccess.OFFLINE if is_off else VolumeAccess.QUEUED

    # ---- events

    def _handle(self, event: ClientEvent) -> list[ClientAction]:
        match event:
            case client_events.Placed(place):
                return self._placed(place)
            case client_events.OwnerReached(epoch) if epoch == self.epoch:
                return self._reached()
            case client_events.OwnerLost(epoch, reason) if epoch == self.epoch:
                self._forget_owner(reason)
            case client_events.DiskSeen(generation, is_usable) if not self.disk.is_lost:
                if not (is_usable and generation <= max(self._gave_up, self._doubted)):
                    self.disk = event
            case client_events.IoFailed(turn, reason) if turn >= self._direct_since:
                self._io_failed(reason)
            case client_events.KeyRefused(turn, reason) if (
                turn == self.turn and self.phase is Phase.DIRECT
            ):
                self.disk = replace(self.disk, is_usable=False, is_lost=True, reason=reason)
            case client_events.Drained(turn) if self._waits(_Step.DRAINING, turn):
                self._step = _Step.NONE
                return self._ask() if self._may_be_direct else []
            case client_events.RedirectAgreed(turn) if self._waits(_Step.ASKING, turn):
                self._step, self._agreed = _Step.NONE, _Agreed.REDIRECTED
                self._was_redirected = True
            case client_events.DirectAgreed(turn) if self._waits(_Step.ASKING, turn):
                self._step, self._agreed = _Step.NONE, _Agreed.DIRECT
                return self._look_again()
            case client_events.FileWanted():
                file = self.files[event.handle] = OpenFile(event)
                return [_asked(file)] if self.is_reached else []
            case client_events.FileFound():
                return self._found(event)
            case client_events.FileRefused(handle, epoch, code, reason) if epoch == self.epoch:
                if (refused := self.files.get(handle)) is not None:
                    refused.refusal = (code, reason)
                    return [client_events.Wake()]
            case client_events.FileLeft(handle):
                return self._left(handle)
            case _:
                pass  # stale: from an earlier connection, mode or epoch
        return []

    def _io_failed(self, reason: str) -> None:
        """Distrust the key even if the mode has changed since: its I/O may still arrive."""
        if self._direct_under > self._gave_up:
            self._doubted = self._direct_under
            if self.disk.generation <= self._doubted:
                self.disk = replace(self.disk, is_usable=False, reason=reason)

    def _look_again(self) -> list[ClientAction]:
        """Refresh the extents of open files after redirected I/O.

        The cached extents still mark blocks written through the owner as unwritten, so direct reads
        would return zeros.
        """
        here = [(h, f) for h, f in sorted(self.files.items()) if f.epoch == self.epoch]
        if self._was_redirected:
            self._was_redirected = False
            for _, file in here:
                file.is_current = False
        return [client_events.LookAgain(h, file.grant) for h, file in here if not file.is_current]

    def _placed(self, place: Place) -> list[ClientAction]:
        before = self.place
        if (before is not None and place.epoch < before.epoch) or place == before:
            return []
        self.place = place
        moved = before is None or (before.epoch, before.owner, before.addresses) != (
            place.epoch,
            place.owner,
            place.addresses,
        )
        if not moved:
            return []
        self._forget_owner(
            "The volume currently has no owner."
            if place.owner is None
            else f"Not yet connected to the owner at epoch {place.epoch}."
        )
        return [client_events.HangUp()] if place.owner is None else [client_events.Reach(place)]

    def _reached(self) -> list[ClientAction]:
        self.is_reached = True
        self._agreed, self._step = _Agreed.NOTHING, _Step.NONE
        return [
            _asked(file)
            for _, file in sorted(self.files.items())
            if file.epoch != self.epoch and file.refusal is None
        ]

    def _forget_owner(self, reason: str) -> None:
        self.is_reached = False
        self._agreed, self._step = _Agreed.NOTHING, _Step.NONE
        self.reason = reason
        if self.phase not in (Phase.LOST, Phase.MAINTENANCE):
            self._turn_to(Phase.QUEUED, reason)

    def _found(self, event: client_events.FileFound) -> list[ClientAction]:
        file = self.files.get(event.handle)
        if event.epoch != self.epoch:
            return []
        if file is None:
            return [client_events.ReturnGrant(event.grant)]  # closed while the owner was opening it
        is_same = (file.epoch, file.grant) == (event.epoch, event.grant)
        before, file.epoch, file.grant = file.grant, event.epoch, event.grant
        if not is_same or _written_blocks(event.extents) >= _written_blocks(file.extents):
            # Blocks never revert to unwritten, so a reply with fewer written blocks is stale.
            file.size_bytes, file.extents = event.size_bytes, event.extents
        file.is_current = True
        if before not in (0, event.grant):
            return [
                client_events.ReturnGrant(before),
                client_events.Wake(),
            ]  # the old grant came from an earlier owner and is still in the journal
        return [client_events.Wake()]

    def _left(self, handle: int) -> list[ClientAction]:
        file = self.files.pop(handle, None)
        if file is None or file.epoch != self.epoch or not self.is_reached:
            return []  # the next owner revokes the grants of holders that do not reopen
        return [client_events.ReturnGrant(file.grant)]

    def _waits(self, step: _Step, turn: int) -> bool:
        return self._step is step and turn == self.turn

    # ---- choosing the next step

    @property
    def _may_be_direct(self) -> bool:
        spent = max(self._gave_up, self._doubted)
        return self.disk.is_usable and self.disk.generation > spent

    @property
    def _wants_direct(self) -> bool:
        assert self.place is not None
        return self._may_be_direct and (self.is_owner or self.place.mode is VolumeMode.DIRECT)

    def _steer(self) -> list[ClientAction]:
        place = self.place
        if self.disk.is_lost:
            return self._to(Phase.LOST, self.disk.reason)
        if place is None or place.owner is None or place.mode is VolumeMode.OFFLINE:
            return self._to(Phase.QUEUED, self.reason)
        if place.mode is VolumeMode.MAINTENANCE:
            return self._to(Phase.MAINTENANCE, "The volume is in maintenance mode.")
        if not self.is_reached:
            return self._to(Phase.QUEUED, self.reason)
        if self._step is not _Step.NONE:
            return []
        if self._wants_direct and self._agreed is _Agreed.DIRECT:
            return self._to(Phase.DIRECT, "")
        if not self._wants_direct and self._agreed is _Agreed.REDIRECTED:
            return self._to(Phase.REDIRECTED, self._why_redirected())
        return self._switch()

    def _switch(self) -> list[ClientAction]:
        out: list[ClientAction] = []
        if not self._may_be_direct:
            # The owner notices a failed path by itself, but not an unanswered write of its local
            # client.
            spent = self._doubted if self.is_owner else self.disk.generation
            if spent > self._gave_up:
                self._gave_up = spent
                out.append(client_events.GiveUpKey(spent))
            if self.is_owner:
                # The owner cannot redirect to itself. It releases the disk, and a new epoch
                # follows.
                return [*out, *self._to(Phase.QUEUED, self.disk.reason)]
        was_queued = self.phase is Phase.QUEUED
        self._turn_to(Phase.QUEUED if was_queued else Phase.SWITCHING, self._why_switching())
        self._step = _Step.DRAINING
        if self._may_be_direct:
            return [*out, client_events.Drain(self.turn)]
        # The owner aborts in-flight I/O. Draining it could take as long as a path timeout.
        return [*out, *self._ask()]

    def _ask(self) -> list[ClientAction]:
        self._step = _Step.ASKING
        if self._wants_direct:
            return [client_events.AskDirect(self.turn)]
        return [client_events.AskRedirect(self.turn, 0 if self._may_be_direct else self._gave_up)]

    def _why_redirected(self) -> str:
        if self._may_be_direct:
            return "Redirected access is enabled for the volume."
        if self._gave_up >= GENERATION_LAST:
            return (
                "This node has used up its registration keys; restart it to return to direct I/O."
            )
        return self.disk.reason or "This node has no granted path to the disk."

    def _why_switching(self) -> str:
        return self.reason if self._wants_direct else self._why_redirected()

    def _to(self, phase: Phase, reason: str) -> list[ClientAction]:
        if phase is self.phase:
            self.reason = reason
            return []
        self._step = _Step.NONE
        self._turn_to(phase, reason)
        if phase is Phase.DIRECT and self.disk.generation != self._direct_under:
            self._direct_under, self._direct_since = self.disk.generation, self.turn
        return [] if phase is Phase.QUEUED else [client_events.Wake()]

    def _turn_to(self, phase: Phase, reason: str) -> None:
        self.phase, self.reason = phase, reason
        self.turn += 1

    # ---- routing of reads and writes

    def way(self, handle: int, offset: int, length_bytes: int, writes: bool) -> Way:
        """Return how to perform this I/O now.

        After `Wait`, call again on `Wake`. After a failed attempt, call again at once.
        """
        file = self.files.get(handle)
        if file is None:
            return client_events.Ended(
                client_events.Never.CLOSED, "closed", "The file is no longer open."
            )
        if self.phase is Phase.LOST:
            return client_events.Ended(client_events.Never.DISK_LOST, "disk-lost", self.reason)
        if file.refusal is not None:
            return client_events.Ended(client_events.Never.REFUSED, *file.refusal)
        if file.epoch != self.epoch or not self.is_reached:
            return client_events.Wait()
        match self.phase:
            case Phase.DIRECT if not file.is_current:
                return client_events.Wait()
            case Phase.DIRECT:
                found = runs(file.extents, offset, length_bytes)
                if writes and not all(run.written for run in found):
                    return client_events.ConvertFirst(self.turn, file.grant)
                return client_events.Straight(self.turn, found)
            case Phase.REDIRECTED:
                return client_events.ThroughOwner(self.turn, file.grant)
            case _:
                return client_events.Wait()


def _written_blocks(extents: tuple[Extent, ...]) -> int:
    return sum(extent.blocks for extent in extents if extent.written)


def _asked(file: OpenFile) -> client_events.AskFile:
    wanted = file.wanted
    return client_events.AskFile(
        wanted.handle, wanted.path, wanted.is_writable, wanted.vm, wanted.vm_epoch
    )
