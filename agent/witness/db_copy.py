"""The state machine that stores and fetches the cluster database copy on a disk witness.

Only the holder of the witness writes, and only what its current leader sent. Any node that reaches
the disk may read, which neither needs nor confers any right. A coordinator that has lost its store
gets the copy that way.
"""

from agent.actions import Action, FetchCopy, Log, SendToCoordinator, StoreCopy
from agent.events import CopyEvent, CopyFailed, CopyFetched, CopyStored
from agent.witness.db_copy_record import CopyName, DatabaseCopy
from agent.witness.voter import Carrier
from protocol.chunks import Assembly, cut
from protocol.messages import CopyKept, CopyOffered, KeepCopy, WantCopy
from protocol.names import Incarnation, Term, Witness, WitnessKind, WitnessState

UNANSWERED_MAX_S = 20.0
"""After this, the next operation starts even if the I/O layer never reported a result."""

HOLDING = (WitnessState.HELD, WitnessState.NEWER)


class Shelf:
    """The pure state machine. At most one write and one read are in flight."""

    def __init__(self, incarnation: Incarnation) -> None:
        self._incarnation = incarnation
        self._coming: Assembly[CopyName] = Assembly()
        self._storing: StoreCopy | None = None
        self._waiting: StoreCopy | None = None
        """The newest copy that was fully received while another was being written."""

        self._fetching: FetchCopy | None = None
        self._asker: WantCopy | None = None

    def told(self, message: KeepCopy | WantCopy, carrier: Carrier, now: float) -> list[Action]:
        """Handle a request. `voter` supplies the witness and whether this node holds it."""
        witness, status = carrier.witness, carrier.status(now)
        is_disk = witness is not None and witness.kind is WitnessKind.DISK
        if isinstance(message, WantCopy):
            disk = witness if is_disk else None
            return self._wanted(message, disk, now)
        if not is_disk or status is None or status.state not in HOLDING:
            return (
                []
                if message.part
                else [self._kept(message, "the node does not hold a disk witness")]
            )
        assert witness is not None
        return self._to_keep(message, witness, now)

    def link_lost(self) -> None:
        """Discard the partly received copy and forget the pending request."""
        self._coming.forget()
        self._asker = None

    # ---- storing

    def _to_keep(self, message: KeepCopy, witness: Witness, now: float) -> list[Action]:
        name = CopyName(message.cluster, message.term, message.revision)
        content = self._coming.add(name, message.part, message.parts, message.content)
        if content is None:
            return []
        if message.revision < 0:
            return [self._kept(message, "the revision is negative")]
        order = StoreCopy(witness, DatabaseCopy(name, content), now)
        busy = self._storing
        if busy is not None and now < busy.begun_at + UNANSWERED_MAX_S:
            self._waiting = order
            return []
        self._storing, self._waiting = order, None
        return [order]

    def _kept(self, named: KeepCopy | CopyName, reason: str) -> SendToCoordinator:
        return SendToCoordinator(
            CopyKept(named.cluster, named.term, self._incarnation, named.revision, reason)
        )

    # ---- fetching

    def _wanted(self, message: WantCopy, disk: Witness | None, now: float) -> list[Action]:
        self._asker = message
        if disk is None:
            return self._offered(None, "the node knows of no disk witness")
        busy = self._fetching
        if busy is not None and now < busy.begun_at + UNANSWERED_MAX_S:
            return []
        self._fetching = FetchCopy(disk, now)
        return [self._fetching]

    def _offered(self, copy: DatabaseCopy | None, reason: str) -> list[Action]:
        asker, self._asker = self._asker, None
        if asker is None:
            return []
        if copy is not None and copy.name.cluster != asker.cluster:
            reason = f"the disk holds a copy of cluster {copy.name.cluster}"
            copy = None
        head = (asker.cluster, asker.term, self._incarnation)
        if copy is None:
            return [SendToCoordinator(CopyOffered(*head, Term(0), 0, 0, 0, b"", reason))]
        pieces = cut(copy.content)
        name = copy.name
        return [
            SendToCoordinator(
                CopyOffered(*head, name.term, name.revision, part, len(pieces), piece)
            )
            for part, piece in enumerate(pieces)
        ]

    # ---- results

    def answered(self, event: CopyEvent, now: float) -> list[Action]:
        """Handle an I/O result. Ignore one that was abandoned or is from an earlier incarnation."""
        match event:
            case CopyFetched(order, copy) if order is self._fetching:
                self._fetching = None
                return self._offered(copy, "the disk holds no copy")
            case CopyStored(order) if order is self._storing:
                return self._stored("", now)
            case CopyFailed(order, reason) if order is self._storing:
                note = Log("warning", f"The database copy could not be stored: {reason}.")
                return [note, *self._stored(reason, now)]
            case CopyFailed(order, reason) if order is self._fetching:
                self._fetching = None
                return self._offered(None, reason)
            case _:
                return []

    def _stored(self, reason: str, now: float) -> list[Action]:
        done, follows = self._storing, self._waiting
        assert done is not None, "no write is in flight"
        self._storing = self._waiting = None
        out: list[Action] = [self._kept(done.copy.name, reason)]
        if follows is not None:
            self._storing = StoreCopy(follows.witness, follows.copy, now)
            out.append(self._storing)
        return out
