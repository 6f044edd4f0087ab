import math
import sys
from typing import Any, NoReturn

import pytest

from agent.policies import Another, Failed, Policy, PostCopy, Seen, Stop, ask
from agent.policies.invoke import REASON_MAX
from tests.support.agent.policies_interface import a_round

BEFORE = Seen((), 1000)
AFTER = Seen((a_round(0, 1000, left=900),), 1000)


class Answers(Policy):
    """A policy that returns `answer`, or its result if it is callable."""

    name = "lab.answers"

    def __init__(self, answer: Any) -> None:
        self.answer = answer

    def first(self, seen: Seen) -> Any:
        return self.decide(seen)

    def decide(self, seen: Seen) -> Any:
        return self.answer() if callable(self.answer) else self.answer


def raises(error: BaseException) -> Any:
    def decide() -> NoReturn:
        raise error

    return decide


@pytest.mark.parametrize(
    "error",
    [
        ZeroDivisionError("division by zero"),
        AssertionError(),
        SystemExit(3),
        RecursionError("deep"),
    ],
    ids=lambda error: type(error).__name__,
)
def test_policy_exception_becomes_failed_with_reason(error: BaseException) -> None:
    for seen, when in ((BEFORE, "before the first round"), (AFTER, "after 1 round")):
        answer = ask(Answers(raises(error)), seen)

        assert isinstance(answer, Failed)
        assert answer.reason.startswith(f"The migration policy 'lab.answers' failed {when}: ")
        assert type(error).__name__ in answer.reason


@pytest.mark.parametrize(
    ("answer", "wrong"),
    [
        (None, "NoneType instead of Another, Stop or PostCopy"),
        (True, "bool instead of"),
        (Stop(""), "Stop without a reason"),
        (Another("go", throttle=1.0), "a throttle of 1, which must be 0 to 0.99"),
        (Another("go", throttle=-0.1), "a throttle of -0.1"),
        (Another("go", throttle=math.nan), "a throttle of nan"),
        (Another("go", rate_bytes_per_s=5), "a rate of 5 bytes per second, which must be 0 or"),
        (Another("go", rate_bytes_per_s=math.inf), "a rate of inf bytes per second"),
        (Another("go", rate_bytes_per_s="fast"), "TypeError"),  # type: ignore[arg-type]
    ],
    ids=str,
)
def test_invalid_decision_becomes_failed_with_reason(answer: Any, wrong: str) -> None:
    said = ask(Answers(answer), AFTER)

    assert isinstance(said, Failed)
    assert wrong in said.reason


def test_postcopy_but_not_stop_is_valid_before_first_round() -> None:
    assert isinstance(ask(Answers(Stop("enough")), BEFORE), Failed)
    assert ask(Answers(PostCopy("at once")), BEFORE) == PostCopy("at once")
    for answer in (Stop("enough"), PostCopy("enough")):
        assert ask(Answers(answer), AFTER) == answer


def test_endless_policy_is_stopped_at_hard_round_limit() -> None:
    endless = Answers(Another("more"))
    rounds = tuple(a_round(number, 1000, left=900) for number in range(200))

    assert ask(endless, Seen(rounds[:-1], 1000)) == Another("more")
    assert ask(endless, Seen(rounds, 1000)) == Stop(
        "Reached the hard limit of 200 rounds with 900 pages left.", at_limit=True
    )


def test_endless_policy_is_stopped_at_hard_time_limit() -> None:
    endless = Answers(Another("more"))
    first = a_round(0, 1000, left=900, seconds=9000.0)
    slow = a_round(1, 1000, left=900, seconds=3600.0)

    assert ask(endless, Seen((first,), 1000)) == Another("more")
    assert ask(endless, Seen((first, slow), 1000)) == Stop(
        "Reached the hard limit of 3600 s of copying with 900 pages left.", at_limit=True
    )


def test_reason_is_collapsed_to_one_line_and_truncated() -> None:
    for answer in (Another("a\n b"), Stop("a\n b"), PostCopy("a\n b")):
        assert ask(Answers(answer), AFTER) == type(answer)("a b")
    long = ask(Answers(Stop("x" * 10_000_000)), AFTER)
    broken = ask(Answers(raises(KeyError("x" * 10_000_000))), AFTER)

    for said in (long, broken):
        assert len(said.reason) == REASON_MAX


def test_recursion_error_in_policy_leaves_recursion_limit_unchanged() -> None:
    limit = sys.getrecursionlimit()

    ask(Answers(raises(RecursionError())), AFTER)

    assert sys.getrecursionlimit() == limit
