"""Witness arithmetic: when its vote decides, and hold times under clock drift."""

import pytest

from agent.witness.record import expires_after_s, is_deciding_vote, usable_s
from protocol.names import (
    Timing,
    VoteConfig,
)
from tests.agent.builders import L
from tests.agent.witness.voter_harness import SHARE, A, B, C, D, votes


def test_the_witness_decides_only_where_its_vote_makes_the_quorum() -> None:
    four = VoteConfig(1, tuple((node, 1) for node in (A, B, C, D)), witness=SHARE, witness_votes=1)
    alone = VoteConfig(1, ((A, 0), (B, 0)), witness=SHARE, witness_votes=1)

    assert not is_deciding_vote(four, {A})
    assert is_deciding_vote(four, {A, B})
    assert not is_deciding_vote(four, {A, B, C}), "they have it already"
    assert is_deciding_vote(alone, {A})
    assert not is_deciding_vote(votes(1, None, 0), {A})
    assert not is_deciding_vote(votes(1, SHARE, 0), {A})


@pytest.mark.parametrize("drift_rate", [0.0, 0.005, 0.2])
def test_a_contender_waits_for_longer_than_any_holder_uses_it(drift_rate: float) -> None:
    slowest, fastest = 1 - drift_rate, 1 + drift_rate
    timing = Timing(drift_rate=drift_rate)

    used_s = usable_s(timing.witness_hold_s, drift_rate) / slowest
    promised_s = used_s  # a promise says for how long, and its asker's clock may be the slow one
    waited_s = expires_after_s(timing.witness_hold_s, drift_rate) / fastest

    assert max(used_s, promised_s) <= waited_s
    assert timing.witness_hold_s >= L
