"""The election state machine: one candidate, and several with lost replies and pauses."""

import random

import pytest

from coordinator.leadership.candidacy import (
    COOLDOWN_S,
    MARGIN,
    POLL_INTERVAL_S,
    QUORUM_TIMEOUT_MIN_S,
    Action,
    Campaign,
    Candidacy,
    Candidate,
    Deposed,
    ElectionRole,
    Event,
    ForceWaiting,
    HolderObserved,
    Lead,
    LeaseEnded,
    LeaseRenewed,
    NotWon,
    QuorumChanged,
    ReadHolder,
    RenewLease,
    RevokeLease,
    StepDown,
    Tick,
    Won,
)

LEASE_S = 3.0
OTHER = Candidate("c2", "http://c2")


def elected(now: float = 100.0) -> Candidacy:
    candidacy = Candidacy(LEASE_S, now)
    assert candidacy.handle(Tick(), now) == (ReadHolder(),)
    assert candidacy.handle(HolderObserved(None), now) == (Campaign(),)
    assert candidacy.handle(Won(now), now) == (Lead(),)
    return candidacy


def test_follower_polls_and_does_not_campaign_while_key_is_held() -> None:
    candidacy = Candidacy(LEASE_S, 100.0)
    assert candidacy.wake_at() == 100.0
    assert candidacy.handle(Tick(), 100.0) == (ReadHolder(),)
    assert candidacy.handle(HolderObserved(OTHER), 100.1) == ()
    assert candidacy.holder == OTHER
    assert candidacy.handle(Tick(), 100.1) == ()
    assert candidacy.wake_at() == 100.0 + POLL_INTERVAL_S
    assert candidacy.handle(Tick(), candidacy.wake_at()) == (ReadHolder(),)


def test_candidate_polls_again_after_losing_election() -> None:
    candidacy = Candidacy(LEASE_S, 100.0)
    candidacy.handle(HolderObserved(None), 100.0)
    assert candidacy.role is ElectionRole.CAMPAIGNING
    assert candidacy.handle(Tick(), 101.0) == ()
    assert candidacy.handle(NotWon(), 101.0) == ()
    assert candidacy.handle(Tick(), candidacy.wake_at()) == (ReadHolder(),)


def test_leader_lease_is_counted_from_renewal_request() -> None:
    candidacy = elected()
    assert candidacy.handle(Tick(), candidacy.wake_at()) == (RenewLease(),)
    candidacy.handle(LeaseRenewed(101.0), 101.4)
    assert candidacy.handle(Tick(), 101.0 + LEASE_S * MARGIN - 0.01) == (RenewLease(),)
    assert candidacy.role is ElectionRole.ELECTED
    let_go, give_back = candidacy.handle(Tick(), 101.0 + LEASE_S * MARGIN)
    assert isinstance(let_go, StepDown)
    assert give_back == RevokeLease()


@pytest.mark.parametrize("event", [LeaseEnded(), Deposed()])
def test_leader_steps_down_when_lease_ends_or_it_is_deposed(event: Event) -> None:
    candidacy = elected()
    let_go, give_back = candidacy.handle(event, 100.5)
    assert isinstance(let_go, StepDown)
    assert give_back == RevokeLease()
    assert candidacy.role is ElectionRole.FOLLOWER


@pytest.mark.parametrize("event", [Tick(), QuorumChanged(True), LeaseRenewed(100.5)])
def test_paused_leader_steps_down_on_first_event_after_lease_expiry(event: Event) -> None:
    candidacy = elected()
    first = candidacy.handle(event, 160.0)
    assert isinstance(first[0], StepDown)


def test_election_won_after_lease_expiry_is_given_up() -> None:
    candidacy = Candidacy(LEASE_S, 100.0)
    candidacy.handle(HolderObserved(None), 100.0)
    assert candidacy.handle(Won(100.0), 103.0) == (RevokeLease(),)
    assert candidacy.role is ElectionRole.FOLLOWER


def test_leader_without_quorum_steps_down_and_doubles_its_next_timeout() -> None:
    candidacy, now = elected(), 100.0
    candidacy.handle(QuorumChanged(False), now)

    def led_in_vain() -> tuple[float, float]:
        """When it began, and when it made room."""
        nonlocal now
        begun = now
        while True:
            now += 0.1
            if candidacy.role is not ElectionRole.ELECTED:
                return begun, now
            for action in candidacy.handle(Tick(), now):
                if isinstance(action, RenewLease):
                    candidacy.handle(LeaseRenewed(now), now)

    begun, ended = led_in_vain()
    assert ended - begun == pytest.approx(QUORUM_TIMEOUT_MIN_S, abs=0.3)
    assert candidacy.handle(HolderObserved(None), now) == (), (
        "it leaves the election to others for a while"
    )
    now += COOLDOWN_S + 0.1
    assert candidacy.handle(HolderObserved(None), now) == (Campaign(),)
    candidacy.handle(Won(now), now)
    begun, ended = led_in_vain()
    assert ended - begun == pytest.approx(2 * QUORUM_TIMEOUT_MIN_S, abs=0.3)


def test_leader_with_quorum_stays_elected() -> None:
    candidacy = elected()
    candidacy.handle(QuorumChanged(True), 100.0)
    for step in range(1, 1000):
        now = 100.0 + step * 0.25
        for action in candidacy.handle(Tick(), now):
            assert action == RenewLease()
            candidacy.handle(LeaseRenewed(now), now)
    assert candidacy.role is ElectionRole.ELECTED


class Etcd:
    """A model of the election key and its lease in etcd."""

    def __init__(self) -> None:
        self.holder: str | None = None
        self.until = 0.0

    def at(self, now: float) -> str | None:
        if self.holder is not None and now >= self.until:
            self.holder = None
        return self.holder


def answered(etcd: Etcd, me: str, action: Action, now: float) -> Event | None:
    match action:
        case ReadHolder():
            holder = etcd.at(now)
            return HolderObserved(None if holder is None else Candidate(holder, ""))
        case Campaign():
            if etcd.at(now) is not None:
                return NotWon()
            etcd.holder, etcd.until = me, now + LEASE_S
            return Won(now)
        case RenewLease():
            if etcd.at(now) != me:
                return LeaseEnded()
            etcd.until = now + LEASE_S
            return LeaseRenewed(now)
        case RevokeLease() if etcd.holder == me:
            etcd.holder = None
    return None


@pytest.mark.parametrize("seed", range(20))
def test_at_most_one_leader_and_bounded_time_without_one(seed: int) -> None:
    """Safety and liveness hold under lost replies and paused candidates."""
    chance, etcd, now = random.Random(seed), Etcd(), 100.0
    names = ("c1", "c2", "c3")
    all_of_them = {name: Candidacy(LEASE_S, now) for name in names}
    frozen = dict.fromkeys(names, 0.0)
    open_since: float | None = now
    for _ in range(4000):
        now += 0.05
        for name, candidacy in all_of_them.items():
            if chance.random() < 0.0015:
                frozen[name] = now + chance.choice((1.0, 5.0))
            if now < frozen[name] or now < candidacy.wake_at():
                continue
            todo = list(
                candidacy.handle(QuorumChanged(candidacy.role is ElectionRole.ELECTED), now)
            )
            todo += candidacy.handle(Tick(), now)
            while todo:
                event = answered(etcd, name, todo.pop(0), now)
                if event is not None and (chance.random() < 0.95 or isinstance(event, NotWon)):
                    todo += candidacy.handle(event, now)
                elif isinstance(event, Won):
                    todo += candidacy.handle(NotWon(), now)
        awake = [
            name
            for name, other in all_of_them.items()
            if other.role is ElectionRole.ELECTED
            and now >= frozen[name]
            and now < other.wake_at() + 1
        ]
        assert len(awake) <= 1, (seed, now, awake)
        open_since = None if awake or any(now < f for f in frozen.values()) else open_since or now
        assert open_since is None or now - open_since < 2 * LEASE_S + 1.0


def test_leader_without_quorum_yields_only_after_a_request_to_force_it_has_ended():
    candidacy = Candidacy(lease_s=100.0, now=0.0)
    candidacy.handle(Won(0.0), 0.0)
    candidacy.handle(ForceWaiting(is_waiting=True), 1.0)
    overdue = QUORUM_TIMEOUT_MIN_S + 1.0

    candidacy.handle(Tick(), overdue)
    assert candidacy.role is ElectionRole.ELECTED
    assert candidacy.wake_at() > overdue

    candidacy.handle(ForceWaiting(is_waiting=False), overdue)
    candidacy.handle(Tick(), overdue)
    assert candidacy.role is ElectionRole.FOLLOWER
