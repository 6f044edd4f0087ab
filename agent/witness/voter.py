"""The state machine that reads, acquires, renews and releases the witness's vote.

Safety rests on two bounds (see "The witness" in docs/internals/protocol.md), where H is the hold
time. A holder uses the vote until H minus clock drift after it *started* its last successful
renewal. A contender waits H plus clock drift after it *saw* that renewal. In a handover it takes
the witness at once and grants its vote, but acknowledges no view with it until that wait is over.
"""

from agent.actions import ReadWitness, WriteWitness
from agent.events import WitnessFailed, WitnessRead, WitnessWritten
from agent.membership.heartbeat import LeaseSnapshot
from agent.membership.lease import NEVER
from agent.witness.record import (
    NO_HOLDER,
    WitnessRecord,
    effective_record,
    expires_after_s,
    is_deciding_vote,
    is_up_to_date,
    may_vote_in,
)
from agent.witness.states import (
    Contention,
    Hold,
    Observation,
    hold_during_renewal,
    hold_end_s,
    known_holder,
    summarize_state,
)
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
    boot_of,
)

RESTART_INTERVAL_S = 15.0
"""Backoff after giving up on acquiring the witness (WitnessRestartInterval)."""

RESULT_TIMEOUT_S = 10.0
"""After this, an operation counts as failed even if the I/O layer never reported a result."""

SERVICE_RESTART_S = 60.0
"""A failed resource is tried again this long after the leader's last word on it. A cluster that has
lost quorum starts anew, and then arbitrates whatever the resource's state was."""

FOREVER = float("inf")

WitnessOperation = ReadWitness | WriteWitness


class WitnessVoter:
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
        self.ended: frozenset[Incarnation] = frozenset()
        """Boots from before a full stop. Neither they nor their peers still use the vote."""

        self.next_s = NEVER if votes is not None and votes.witness else FOREVER
        self._node = node
        self._incarnation = incarnation
        self._cluster = cluster
        self._votes = votes
        self.witness = None if votes is None else votes.witness
        self._view: View | None = None
        self._requested_until_s = NEVER
        self._seen: Observation | None = None
        self._held: Hold | None = None
        self._contending: Contention | None = None
        self._backoff_until_s = NEVER
        self._failed_until_s = NEVER
        self._in_flight: WitnessOperation | None = None
        self._failure = ""
        self._must_read_first = True
        """The known version may be stale, so read before writing."""

        self._last_needed_s = NEVER
        """When this node last needed the witness that it holds."""

        self._is_releasing = False
        """The witness is held but no longer needed: grant no leases, and release it."""

        self._acknowledged: tuple[Witness, ViewNumber, int] | None = None
        """The witness, view number and configuration index that this incarnation last wrote."""

        self._leaving: tuple[Incarnation, ...] = ()
        """The holders from which the current request takes the witness without waiting."""

        self._predecessor_until_s = NEVER
        """After a handover: when the previous holder's use and grants of the vote have expired."""

    # ---- inputs

    def adopt_view(self, view: View, cluster: ClusterId, now: float) -> None:
        """Use the vote in `view` from now on.

        The previous view's witness is kept until it has been released. The new view is written to
        it first, because the old configuration may need its acknowledgement.
        """
        self._view, self._cluster = view, cluster
        if self._votes is None or view.votes.index >= self._votes.index:
            self._votes = view.votes
        self._select_witness(now)
        if self.witness is not None:
            self.next_s = min(self.next_s, now)

    def request_acquire(
        self,
        votes: VoteConfig,
        cluster: ClusterId,
        now: float,
        leaving: tuple[Incarnation, ...] = (),
    ) -> None:
        """Handle a coordinator's request to acquire the witness of `votes`.

        A configuration older than the one this node knows is ignored; the status reports the newer
        one.
        """
        if self._votes is not None and votes.index < self._votes.index:
            return
        self._votes, self._cluster = votes, cluster
        self._leaving = leaving
        self._requested_until_s = now + self.timing.arbitration_max_s
        self._contending, self._backoff_until_s = None, NEVER
        self._select_witness(now)
        if self.witness is not None:
            self.next_s = min(self.next_s, now)

    def set_resource_failed(self, is_failed: bool, now: float) -> None:
        """While its resource is Failed, a witness that was unreachable is not tried again."""
        self._failed_until_s = now + SERVICE_RESTART_S if is_failed else NEVER

    def _select_witness(self, now: float) -> None:
        """Switch to the witness of the newest configuration, once the old one is not held.

        A requested configuration that no view confirms is dropped when the request expires.
        """
        if now >= self._requested_until_s:
            self._leaving = ()
        if self._view is not None and now >= self._requested_until_s:
            self._votes = self._view.votes
        wanted = None if self._votes is None else self._votes.witness
        if wanted == self.witness or self._is_holder:
            return
        self.witness, self._in_flight, self._must_read_first = wanted, None, True
        self._seen = self._held = self._contending = None
        self._failure = ""
        self.next_s = FOREVER if wanted is None else now

    # ---- state

    @property
    def is_busy(self) -> bool:
        return self._in_flight is not None

    @property
    def _is_holder(self) -> bool:
        """Whether the newest known record names this incarnation as the holder."""
        return known_holder(self._seen) == self._incarnation

    @property
    def usable_until_s(self) -> float:
        """The local time until which the vote may be granted and counted in the adopted view."""
        held = self._held
        if (
            held is None
            or self._is_releasing
            or not may_vote_in(self._view, held.record)
            or self._view is None
            or self._view.votes.witness != self.witness
        ):
            return NEVER
        return hold_end_s(held, self.timing.drift_rate)

    def has_acknowledged(self, view: View) -> bool:
        """Return whether the witness has acknowledged `view`.

        If so, no holder with an older view can ever use its vote again. For a view without a
        witness, the previous view's witness counts.
        """
        if self._acknowledged is None:
            return False
        witness, number, index = self._acknowledged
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
        is_held = held is not None and now < hold_end_s(held, self.timing.drift_rate)
        is_newer = held is not None and (
            held.record.index > self._votes.index
            or (self._view is not None and not is_up_to_date(self._view, held.record))
        )
        is_wanted = self._contending is not None
        return summarize_state(self._seen, is_held, is_newer, is_wanted, bool(self._failure))

    # ---- scheduling

    def poll(self, now: float, context: LeaseSnapshot) -> list[WitnessOperation]:
        """Return the read or write that is due now, if any."""
        if now < self.next_s:
            return []
        if self._in_flight is not None:
            deadline_s = self._in_flight.started_at + RESULT_TIMEOUT_S
            if now < deadline_s:
                self.next_s = deadline_s
                return []
            self._fail("it did not respond", now)
        self._select_witness(now)
        if self.witness is None:
            self.next_s = FOREVER
            return []
        self.next_s = now + self.timing.delay_s
        if self._failure and now < self._failed_until_s:
            return []
        if self._is_holder:
            self._in_flight = self._holder_step(self.witness, now, context)
        else:
            self._in_flight = self._contender_step(self.witness, now, context)
        return [] if self._in_flight is None else [self._in_flight]

    def _holder_step(
        self, witness: Witness, now: float, context: LeaseSnapshot
    ) -> WitnessOperation | None:
        """Renew the hold, or release it once it is not needed and all its grants have expired.

        The holder's current view is written first, because the old configuration may need that
        acknowledgement.
        """
        self._contending = None
        self._is_releasing = not self._is_needed(now, context)
        if self._must_read_first:
            return ReadWitness(witness, now)
        if not self._is_releasing:
            return self._renewal(witness, now, context)
        used_until_s = self._used_until_s(context)
        if now >= used_until_s:
            # From here on another node may acquire it, even if this write is never acknowledged.
            self._held = None
            return WriteWitness(witness, self._version, self._build_record(witness, NO_HOLDER), now)
        if self._view is not None and not self._has_recorded(self._view):
            return self._renewal(witness, now, context)
        self.next_s = min(self.next_s, used_until_s)
        return None

    def _used_until_s(self, context: LeaseSnapshot) -> float:
        return max(context.witness_used_until_s, self._predecessor_until_s)

    def _is_needed(self, now: float, context: LeaseSnapshot) -> bool:
        """Return whether the holder still needs the witness.

        It does while it has a lease, for one lease duration afterwards, and during a coordinator's
        request.
        """
        assert self._votes is not None
        if self._votes.witness != self.witness:
            return False
        if now < context.lease_end_s:
            self._requested_until_s = (
                NEVER  # the request has achieved its purpose: there is a lease
            )
        if now < self._requested_until_s:
            self._last_needed_s = now
            return True
        view = self._view
        if view is None or view.votes.witness != self.witness or not view.votes.witness_votes:
            return False
        self._last_needed_s = max(self._last_needed_s, min(now, context.lease_end_s))
        return now < self._last_needed_s + self.timing.grant_s

    def _contender_step(
        self, witness: Witness, now: float, context: LeaseSnapshot
    ) -> WitnessOperation:
        self._contending = self._contention(now, context)
        acquire_at_s = self._acquire_at_s()
        if now >= acquire_at_s and not self._must_read_first:
            if known_holder(self._seen) in self._leaving:
                self._predecessor_until_s = max(
                    self._predecessor_until_s, self._hold_expires_at_s()
                )
            return self._renewal(witness, now, context)
        self.next_s = min(self.next_s, max(now, acquire_at_s))
        return ReadWitness(witness, now)

    def _contention(self, now: float, context: LeaseSnapshot) -> Contention | None:
        if not self._should_contend(now, context):
            return None
        since_s = now if self._contending is None else self._contending.since_s
        if now - since_s >= self.timing.arbitration_max_s and not self._is_holder_silent(now):
            self._requested_until_s, self._backoff_until_s = NEVER, now + RESTART_INTERVAL_S
            return None
        if now < self._requested_until_s:
            return Contention(since_s, 0)
        return Contention(since_s, sum(node < self._node for node in context.reachable))

    def _is_holder_silent(self, now: float) -> bool:
        """Return whether a hold is running out. That may take longer than an arbitration may."""
        if self._failure or self._seen is None:
            return False
        margin_s = 2 * self.timing.delay_s
        return self._seen.since_s + margin_s < now < self._acquire_at_s() + margin_s

    def _should_contend(self, now: float, context: LeaseSnapshot) -> bool:
        if not self._is_eligible(now):
            return False
        view = self._view
        return now < self._requested_until_s or (
            now >= self._backoff_until_s
            and view is not None
            and not context.has_witness_grant
            and is_deciding_vote(view.votes, context.grantors)
        )

    def _is_eligible(self, now: float) -> bool:
        """Return whether the witness's record allows this node to acquire it.

        On a coordinator's request, the node may have an older view or none. It gets a newer view
        from that coordinator and uses the vote only then.
        """
        assert self._votes is not None
        record, view = None if self._seen is None else self._seen.record, self._view
        if now < self._requested_until_s:
            return record is None or record.index <= self._votes.index
        if view is None or view.votes.witness != self.witness:
            return False
        return record is None or is_up_to_date(view, record)

    def _acquire_at_s(self) -> float:
        """Return when this node may acquire: after the last hold has expired, delayed by rank."""
        if self._contending is None or self._seen is None:
            return FOREVER
        record, rank_delay_s = self._seen.record, self._contending.rank * self.timing.delay_s
        if record is None or self._is_free(record) or self._is_handed_over(record):
            return self._contending.since_s + rank_delay_s
        return self._hold_expires_at_s() + rank_delay_s

    def _is_free(self, record: WitnessRecord) -> bool:
        return record.holder == NO_HOLDER or boot_of(record.holder) in self.ended

    def _is_handed_over(self, record: WitnessRecord) -> bool:
        """Return whether this node may take the witness from its holder without waiting.

        A node that has missed a view could not use the vote, and would only end the holder's lease.
        """
        is_behind = self._view is not None and not is_up_to_date(self._view, record)
        return record.holder in self._leaving and not is_behind

    def _hold_expires_at_s(self) -> float:
        seen = self._seen
        assert seen is not None
        assert seen.record is not None
        return seen.since_s + expires_after_s(seen.record.hold_s, self.timing.drift_rate)

    # ---- building records

    @property
    def _version(self) -> int:
        assert self._seen is not None, "the witness must be read first"
        return self._seen.version

    def _renewal(self, witness: Witness, now: float, context: LeaseSnapshot) -> WriteWitness:
        record = self._build_record(witness, self._incarnation, self._used_until_s(context) - now)
        self._held = hold_during_renewal(self._held, Hold(now, record), self.timing.drift_rate)
        return WriteWitness(witness, self._version, record, now)

    def _build_record(
        self, witness: Witness, holder: Incarnation, used_s: float = 0.0
    ) -> WitnessRecord:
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

    def _has_recorded(self, view: View) -> bool:
        record = None if self._seen is None else self._seen.record
        recorded = (ViewNumber(0), 0) if record is None else (record.view, record.index)
        return recorded[0] >= view.number and recorded[1] >= view.votes.index

    # ---- results

    def on_read(self, event: WitnessRead, now: float) -> str:
        """Handle a read result. Return a message to log if the witness is another cluster's."""
        action = self._in_flight
        if not isinstance(action, ReadWitness) or event.started_at != action.started_at:
            return ""  # abandoned, or requested by an earlier incarnation
        record, was_holder = (
            effective_record(self._cluster, event.record, action.witness),
            self._is_holder,
        )
        seen = self._seen
        if record is not None and self._cluster and record.cluster != self._cluster:
            return self._fail(f"it belongs to cluster {record.cluster}", now)
        self._in_flight, self._failure, self._must_read_first = None, "", False
        if seen is not None and event.version < seen.version:
            # The witness was wiped. Wait out the last known hold as if it were still there.
            record = record or seen.record
            self._seen = Observation(event.version, record, now)
        elif seen is None or event.version != seen.version:
            self._seen = Observation(event.version, record, now)
        if not self._is_eligible(now):
            self._contending = None
        if not self._is_holder:
            self._held = None
        elif not was_holder:
            self._last_needed_s = now  # acquired by a write whose result was lost
        self._schedule_next(action, now, self._is_holder)
        return ""

    def on_written(self, event: WitnessWritten, now: float) -> None:
        action = self._in_flight
        if not isinstance(action, WriteWitness) or event.started_at != action.started_at:
            return
        self._in_flight, self._failure = None, ""
        if not event.ok:
            # Another node has written, and may use the vote as soon as our hold ends.
            self._held, self._must_read_first = None, True
            self._schedule_next(action, now, True)
            return
        record = action.record
        if not self._is_holder:
            self._last_needed_s = now
        self._seen = Observation(action.version + 1, record, now)
        if action.started_at >= self._predecessor_until_s:
            self._acknowledged = (action.witness, record.view, record.index)
        self._contending = self._held = None
        if record.holder == self._incarnation:
            self._held = Hold(action.started_at, record)
            self._schedule_next(
                action, now, self._view is not None and not self._has_recorded(self._view)
            )
        else:
            self._select_witness(now)
            self._schedule_next(action, now, False)

    def on_failed(self, event: WitnessFailed, now: float) -> str:
        """Handle a failure. Return the reason to log, unless the previous operation failed too."""
        action = self._in_flight
        if action is None or event.started_at != action.started_at:
            return ""
        return self._fail(event.reason, now)

    def _fail(self, reason: str, now: float) -> str:
        action, is_first_failure = self._in_flight, not self._failure
        assert action is not None, "no operation is in flight"
        self._in_flight, self._failure, self._must_read_first = None, reason, True
        self._schedule_next(action, now, False)
        return reason if is_first_failure else ""

    def _schedule_next(self, action: WitnessOperation, now: float, immediately: bool) -> None:
        """Schedule the next operation one interval after this one started, or sooner."""
        if self.witness is None:
            return
        self.next_s = now if immediately else max(now, action.started_at + self.timing.delay_s)
        if not self._must_read_first:
            self.next_s = min(self.next_s, max(now, self._acquire_at_s()))
