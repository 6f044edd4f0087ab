"""The state machine that reads, acquires, renews and releases the witness's vote.

Safety rests on two bounds (see "The witness" in docs/concepts/protocol.md), where H is the hold
time. A holder uses the vote until H minus clock drift after it *started* its last successful
renewal. A contender waits H plus clock drift after it *saw* that renewal. Two nodes therefore never
use the vote at the same time.
"""

from agent.actions import ReadWitness, WriteWitness
from agent.events import WitnessFailed, WitnessRead, WitnessWritten
from agent.membership.heartbeat import Around
from agent.membership.lease import NEVER
from agent.witness.record import (
    NOBODY,
    WitnessRecord,
    expires_after_s,
    is_as_new,
    is_carried_in,
    left_to,
    would_decide,
)
from agent.witness.states import Contending, Held, Seen, holder_of, shortened, state_of, until_s
from protocol.messages import WitnessStatus
from protocol.names import (
    ClusterId,
    Incarnation,
    NodeName,
    Timing,
    View,
    ViewNumber,
    VoteConfig,
    Witness,
    WitnessKind,
    WitnessState,
)

RESTART_S = 15.0
"""Backoff after giving up on acquiring the witness (WitnessRestartInterval)."""

UNANSWERED_MAX_S = 10.0
"""After this, an operation counts as failed even if the I/O layer never reported a result."""

FOREVER = float("inf")

Deed = ReadWitness | WriteWitness


class Carrier:
    """The pure state machine. At most one read or write is in flight.

    Call `poll` again at `next_s`.
    """

    def __init__(
        self,
        node: NodeName,
        incarnation: Incarnation,
        cluster: ClusterId,
        votes: VoteConfig | None,
        timing: Timing,
    ) -> None:
        self.timing = timing
        self.next_s = NEVER if votes is not None and votes.witness else FOREVER
        self._node = node
        self._incarnation = incarnation
        self._cluster = cluster
        self._votes = votes
        self.witness = None if votes is None else votes.witness
        self._view: View | None = None
        self._asked_until_s = NEVER
        self._seen: Seen | None = None
        self._held: Held | None = None
        self._contending: Contending | None = None
        self._rests_until_s = NEVER
        self._under_way: Deed | None = None
        self._failed = ""
        self._looks_first = True
        """The known version may be stale, so read before writing."""

        self._useful_s = NEVER
        """When this node last needed the witness that it holds."""

        self._stopped = False
        """The witness is held but no longer needed: grant no leases, and release it."""

        self._vouched: tuple[Witness, ViewNumber, int] | None = None
        """The witness, view number and configuration index that this incarnation last wrote."""

    # ---- inputs

    def live_by(self, view: View, cluster: ClusterId, now: float) -> None:
        """Use the vote in `view` from now on.

        The previous view's witness is kept until it has been released. The new view is written to
        it first, because the old configuration may need its acknowledgement.
        """
        self._view, self._cluster = view, cluster
        if self._votes is None or view.votes.index >= self._votes.index:
            self._votes = view.votes
        self._choose(now)
        if self.witness is not None:
            self.next_s = min(self.next_s, now)

    def ask(self, votes: VoteConfig, cluster: ClusterId, now: float) -> None:
        """Handle a coordinator's request to acquire the witness of `votes`.

        A configuration older than the one this node knows is ignored; the status reports the newer
        one.
        """
        if self._votes is not None and votes.index < self._votes.index:
            return
        self._votes, self._cluster = votes, cluster
        self._asked_until_s = now + self.timing.arbitration_max_s
        self._contending, self._rests_until_s = None, NEVER
        self._choose(now)
        if self.witness is not None:
            self.next_s = min(self.next_s, now)

    def _choose(self, now: float) -> None:
        """Switch to the witness of the newest configuration, once the old one is not held.

        A requested configuration that no view confirms is dropped when the request expires.
        """
        if self._view is not None and now >= self._asked_until_s:
            self._votes = self._view.votes
        wanted = None if self._votes is None else self._votes.witness
        if wanted == self.witness or self._is_holder:
            return
        self.witness, self._under_way, self._looks_first = wanted, None, True
        self._seen = self._held = self._contending = None
        self._failed = ""
        self.next_s = FOREVER if wanted is None else now

    # ---- state

    @property
    def _is_holder(self) -> bool:
        """Whether the newest known record names this incarnation as the holder."""
        return holder_of(self._seen) == self._incarnation

    @property
    def usable_until_s(self) -> float:
        """The local time until which the vote may be granted and counted in the adopted view."""
        held = self._held
        if (
            held is None
            or self._stopped
            or not is_carried_in(self._view, held.record)
            or self._view is None
            or self._view.votes.witness != self.witness
        ):
            return NEVER
        return until_s(held, self.timing.drift_rate)

    def vouches_for(self, view: View) -> bool:
        """Return whether the witness has acknowledged `view`.

        If so, no holder with an older view can ever use its vote again. For a view without a
        witness, the previous view's witness counts.
        """
        if self._vouched is None:
            return False
        witness, number, index = self._vouched
        if view.votes.witness not in (None, witness):
            return False
        # Like any voter, it acknowledges nothing older than its last acknowledgement.
        return number == view.number and index == view.votes.index

    def status(self, now: float) -> WitnessStatus | None:
        """Return the witness status for reports, or None if there is no witness."""
        if (votes := self._votes) is None or self.witness is None:
            return None
        record = None if self._seen is None else self._seen.record
        newest = (0, ViewNumber(0)) if record is None else (record.index, record.view)
        return WitnessStatus(votes.index, self._state(now), *newest, votes.witness != self.witness)

    def _state(self, now: float) -> WitnessState:
        assert self._votes is not None
        held = self._held
        is_held = held is not None and now < until_s(held, self.timing.drift_rate)
        is_newer = held is not None and (
            held.record.index > self._votes.index
            or (self._view is not None and not is_as_new(self._view, held.record))
        )
        is_wanted = self._contending is not None
        return state_of(self._seen, is_held, is_newer, is_wanted, bool(self._failed))

    # ---- scheduling

    def due(self, now: float, around: Around) -> list[Deed]:
        """Return the read or write that is due now, if any."""
        if now < self.next_s:
            return []
        if self._under_way is not None:
            lost_s = self._under_way.begun_at + UNANSWERED_MAX_S
            if now < lost_s:
                self.next_s = lost_s
                return []
            self._fail("it did not respond", now)
        self._choose(now)
        if self.witness is None:
            self.next_s = FOREVER
            return []
        self.next_s = now + self.timing.delay_s
        if self._is_holder:
            self._under_way = self._as_holder(self.witness, now, around)
        else:
            self._under_way = self._as_contender(self.witness, now, around)
        return [] if self._under_way is None else [self._under_way]

    def _as_holder(self, witness: Witness, now: float, around: Around) -> Deed | None:
        """Renew the hold, or release it once it is not needed and all its grants have expired.

        The holder's current view is written first, because the old configuration may need that
        acknowledgement.
        """
        self._contending = None
        self._stopped = not self._has_use(now, around)
        if self._looks_first:
            return ReadWitness(witness, now)
        if not self._stopped:
            return self._renewal(witness, now, around)
        if now >= around.spent_until_s:
            # From here on another node may acquire it, even if this write is never acknowledged.
            self._held = None
            return WriteWitness(witness, self._version, self._record(witness, NOBODY), now)
        if self._view is not None and not self._has_told(self._view):
            return self._renewal(witness, now, around)
        self.next_s = min(self.next_s, around.spent_until_s)
        return None

    def _has_use(self, now: float, around: Around) -> bool:
        """Return whether the holder still needs the witness.

        It does while it has a lease, for one lease duration afterwards, and during a coordinator's
        request.
        """
        assert self._votes is not None
        if self._votes.witness != self.witness:
            return False
        if now < around.lease_end_s:
            self._asked_until_s = NEVER  # the request has achieved its purpose: there is a lease
        if now < self._asked_until_s:
            self._useful_s = now
            return True
        view = self._view
        if view is None or view.votes.witness != self.witness or not view.votes.witness_votes:
            return False
        self._useful_s = max(self._useful_s, min(now, around.lease_end_s))
        return now < self._useful_s + self.timing.support_s

    def _as_contender(self, witness: Witness, now: float, around: Around) -> Deed:
        self._contending = self._contention(now, around)
        take_s = self._take_s()
        if now >= take_s and not self._looks_first:
            return self._renewal(witness, now, around)
        self.next_s = min(self.next_s, max(now, take_s))
        return ReadWitness(witness, now)

    def _contention(self, now: float, around: Around) -> Contending | None:
        if not self._wants(now, around):
            return None
        since_s = now if self._contending is None else self._contending.since_s
        if now - since_s >= self.timing.arbitration_max_s:
            self._asked_until_s, self._rests_until_s = NEVER, now + RESTART_S
            return None
        if now < self._asked_until_s:
            return Contending(since_s, 0)
        return Contending(since_s, sum(node < self._node for node in around.heard))

    def _wants(self, now: float, around: Around) -> bool:
        if not self._is_open(now):
            return False
        view = self._view
        return now < self._asked_until_s or (
            now >= self._rests_until_s
            and view is not None
            and not around.witness_supports
            and would_decide(view.votes, around.supporters)
        )

    def _is_open(self, now: float) -> bool:
        """Return whether the witness's record allows this node to acquire it.

        On a coordinator's request, the node may have an older view or none. It gets a newer view
        from that coordinator and uses the vote only then.
        """
        assert self._votes is not None
        record, view = None if self._seen is None else self._seen.record, self._view
        if now < self._asked_until_s:
            return record is None or record.index <= self._votes.index
        if view is None or view.votes.witness != self.witness:
            return False
        return record is None or is_as_new(view, record)

    def _take_s(self) -> float:
        """Return when this node may acquire: after the last hold has expired, delayed by rank."""
        if self._contending is None or self._seen is None:
            return FOREVER
        record, turn_s = self._seen.record, self._contending.rank * self.timing.delay_s
        if record is None or record.holder == NOBODY:
            return self._contending.since_s + turn_s
        silence_s = expires_after_s(record.hold_s, self.timing.drift_rate)
        return self._seen.since_s + silence_s + turn_s

    # ---- building records

    @property
    def _version(self) -> int:
        assert self._seen is not None, "the witness must be read first"
        return self._seen.version

    def _renewal(self, witness: Witness, now: float, around: Around) -> WriteWitness:
        record = self._record(witness, self._incarnation, around.spent_until_s - now)
        self._held = shortened(self._held, Held(now, record), self.timing.drift_rate)
        return WriteWitness(witness, self._version, record, now)

    def _record(self, witness: Witness, holder: Incarnation, used_s: float = 0.0) -> WitnessRecord:
        """Build the next record. Its view and index never decrease.

        The hold is extended to cover grants that were made under earlier, longer timing settings.
        """
        known = None if self._seen is None else self._seen.record
        index, number, copy = (0, ViewNumber(0), None)
        if known is not None:
            index, number, copy = known.index, known.view, known.copy
        view = self._view
        if view is not None:
            if view.votes.index >= index and witness.kind is WitnessKind.DISK:
                copy = view.votes
            index, number = max(index, view.votes.index), max(number, view.number)
        hold_s = max(self.timing.witness_hold_s, used_s)
        return WitnessRecord(self._cluster, index, number, holder, self._node, hold_s, copy)

    def _has_told(self, view: View) -> bool:
        record = None if self._seen is None else self._seen.record
        told = (ViewNumber(0), 0) if record is None else (record.view, record.index)
        return told[0] >= view.number and told[1] >= view.votes.index

    # ---- results

    def read(self, event: WitnessRead, now: float) -> str:
        """Handle a read result. Return a message to log if the witness is another cluster's."""
        action = self._under_way
        if not isinstance(action, ReadWitness) or event.begun_at != action.begun_at:
            return ""  # abandoned, or requested by an earlier incarnation
        record, was_holder = left_to(self._cluster, event.record, action.witness), self._is_holder
        seen = self._seen
        if record is not None and self._cluster and record.cluster != self._cluster:
            return self._fail(f"it belongs to cluster {record.cluster}", now)
        self._under_way, self._failed, self._looks_first = None, "", False
        if seen is not None and event.version < seen.version:
            # The witness was wiped. Wait out the last known hold as if it were still there.
            record = record or seen.record
            self._seen = Seen(event.version, record, now)
        elif seen is None or event.version != seen.version:
            self._seen = Seen(event.version, record, now)
        if not self._is_open(now):
            self._contending = None
        if not self._is_holder:
            self._held = None
        elif not was_holder:
            self._useful_s = now  # acquired by a write whose result was lost
        self._go_on(action, now, self._is_holder)
        return ""

    def written(self, event: WitnessWritten, now: float) -> None:
        action = self._under_way
        if not isinstance(action, WriteWitness) or event.begun_at != action.begun_at:
            return
        self._under_way, self._failed = None, ""
        if not event.ok:
            # Another node has written, and may use the vote as soon as our hold ends.
            self._held, self._looks_first = None, True
            self._go_on(action, now, True)
            return
        record = action.record
        if not self._is_holder:
            self._useful_s = now
        self._seen = Seen(action.version + 1, record, now)
        self._vouched = (action.witness, record.view, record.index)
        self._contending = self._held = None
        if record.holder == self._incarnation:
            self._held = Held(action.begun_at, record)
            self._go_on(action, now, self._view is not None and not self._has_told(self._view))
        else:
            self._choose(now)
            self._go_on(action, now, False)

    def failed(self, event: WitnessFailed, now: float) -> str:
        """Handle a failure. Return the reason to log, unless the previous operation failed too."""
        action = self._under_way
        if action is None or event.begun_at != action.begun_at:
            return ""
        return self._fail(event.reason, now)

    def _fail(self, reason: str, now: float) -> str:
        action, is_news = self._under_way, not self._failed
        assert action is not None, "no operation is in flight"
        self._under_way, self._failed, self._looks_first = None, reason, True
        self._go_on(action, now, False)
        return reason if is_news else ""

    def _go_on(self, action: Deed, now: float, at_once: bool) -> None:
        """Schedule the next operation one interval after this one started, or sooner."""
        if self.witness is None:
            return
        self.next_s = now if at_once else max(now, action.begun_at + self.timing.delay_s)
        if not self._looks_first:
            self.next_s = min(self.next_s, max(now, self._take_s()))
