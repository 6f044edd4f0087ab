import asyncio

from hypothesis import given
from hypothesis import strategies as st

from lab.verify.chaos.shrinking import minimize, shrink_schedule
from lab.verify.scenarios.judged.result import ChaosResult
from lab.verify.scenarios.judged.schedule import (
    Schedule,
    as_timed_lines,
    group_with_undo,
    parse_schedule,
    with_fire_time,
)

HEAD = ("# It goes on.", "with nodes 3")
LINES = (
    "0.000 vm vm1 on node1",
    "3.000 kill node2",
    with_fire_time("when attempt 1 at S6: kill node3", 4.5),
    "5.000 migrate vm1 to node3",
    "6.000 restart node2",
    "7.000 restart node3",
)


@given(st.sets(st.integers(0, 40), min_size=1))
def test_minimize_keeps_only_the_necessary_items(needed: set[int]) -> None:
    async def is_enough(items: tuple[int, ...]) -> bool:
        return needed <= {*items}

    assert {*asyncio.run(minimize(range(41), is_enough))} == needed


def test_faults_are_grouped_with_their_undo_commands() -> None:
    assert [*group_with_undo(LINES)] == [(0,), (1, 4), (2, 5), (3,)]


def test_schedule_round_trips_and_converts_step_triggers_to_times() -> None:
    again = parse_schedule(Schedule(HEAD, LINES).text())

    assert again == Schedule(HEAD, LINES)
    assert [*as_timed_lines(LINES)][2] == "4.500000 kill node3"
    assert [*as_timed_lines(LINES, 2.0)][1] == "6.000000 kill node2"


def chaos_run(trouble: str) -> ChaosResult:
    return ChaosResult(1, "simulated", Schedule(HEAD, LINES).text(), failure=trouble)


def test_shrinking_keeps_only_lines_that_reproduce_the_same_failure() -> None:
    async def trouble_of(schedule: Schedule) -> str:
        killed = any("kill node3" in line for line in schedule.lines)
        return "vm2 runs on node1" if killed else "not well: vm1 is off"

    shrunk = asyncio.run(shrink_schedule(chaos_run("vm1 runs on node3"), trouble_of, 100))

    assert shrunk is not None
    assert shrunk.lines == ("4.500000 kill node3", "7.000000 restart node3")


def test_shrinking_skips_unreproducible_failures_and_limits_its_tries() -> None:
    tries = 0

    async def trouble_of(_schedule: Schedule) -> str:
        nonlocal tries
        tries += 1
        return "vm1 runs on node3" if tries > 100 else ""

    assert asyncio.run(shrink_schedule(chaos_run("vm1 runs on node3"), trouble_of, 100)) is None
    tries = 100
    shrunk = asyncio.run(shrink_schedule(chaos_run("vm1 runs on node3"), trouble_of, 2))
    assert 100 < tries <= 102
    assert shrunk is not None
