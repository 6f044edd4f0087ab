from dataclasses import replace
from typing import Any

import pytest

from lab.verify.checker.disruptions import Disruption
from lab.verify.checker.record import End, Guest, Record, Span
from lab.verify.scenarios.expectations import Verdict, check_expectation, parse_expectation
from lab.verify.scenarios.history import (
    Event,
    ExecutedCommand,
    History,
    build_history,
    find_fault_periods,
)
from lab.verify.scenarios.lab_state import LabState, StoredState
from lab.verify.scenarios.metrics import summarize

END = LabState(
    {"a": ("node2",)}, {"a": ("node2",)}, stored=StoredState({"a": "node2"}, ("node1", "node2"))
)


def event(number: int, at: float, **more: Any) -> Event:
    return {"id": number, "at": at, "node": None, "vm": None, "epoch": None, "text": "", **more}


def ran(vm, node, copy, epoch, began_s, ended_s, *holds, number=0) -> Guest:
    return Guest(
        at=ended_s,
        vm=vm,
        copy=copy,
        node=node,
        epoch=epoch,
        does="runs",
        since_s=began_s,
        spans=(Span(number=number, began_s=began_s, ended_s=ended_s, holds=holds),),
    )


def compute_metrics(history: History):
    return summarize(history).metrics


def check(text: str, history: History):
    return check_expectation(parse_expectation(text.split(), text, 1), summarize(history))


def run(
    *guests: Guest, events: tuple[Event, ...] = (), deeds: tuple[ExecutedCommand, ...] = ()
) -> History:
    return build_history(0.0, 60.0, Record([*guests, End(at=60.0)]), deeds, events, (), END)


def test_migration_counts_as_a_gap_without_a_restart() -> None:
    moved = run(
        ran("a", "node1", "1", 1, 0.0, 5.0, "attempt"),
        ran("a", "node2", "2", 2, 5.25, 60.0),
        events=(event(20418, 5.2, vm="a", epoch=2),),
    )

    figures = compute_metrics(moved)

    assert (figures["gap"], figures["restarts"]) == (0.25, 0.0)
    assert "failover" not in figures


def test_lost_guest_counts_as_a_restart_and_its_gap_as_failover_time() -> None:
    lost = run(ran("a", "node1", "1", 1, 0.0, 5.0), ran("a", "node2", "2", 2, 11.0, 60.0))

    figures = compute_metrics(lost)

    assert (figures["gap"], figures["failover"], figures["restarts"]) == (6.0, 6.0, 1.0)


def test_pause_in_the_same_process_counts_as_a_gap_without_a_restart() -> None:
    paused = run(
        ran("a", "node1", "1", 1, 0.0, 5.0), ran("a", "node1", "1", 2, 8.0, 60.0, number=1)
    )

    assert (compute_metrics(paused)["gap"], compute_metrics(paused)["restarts"]) == (3.0, 0.0)


def test_gaps_are_computed_per_vm() -> None:
    two = run(ran("a", "node1", "1", 1, 0.0, 5.0), ran("b", "node1", "2", 1, 9.0, 60.0))

    assert compute_metrics(two)["gap"] == 0.0


def test_node_removal_is_false_only_without_a_fault_on_that_node() -> None:
    removed = (event(1062, 0.0, node="node1"), event(1135, 10.0, node="node1"))
    killed, other = ExecutedCommand(5.0, "kill node1"), ExecutedCommand(5.0, "kill node2")

    assert compute_metrics(run(events=removed, deeds=(killed,)))["false-downs"] == 0
    assert compute_metrics(run(events=removed, deeds=(other,)))["false-downs"] == 1


def test_fault_healed_before_rejoin_does_not_explain_a_later_removal() -> None:
    deeds = (ExecutedCommand(5.0, "isolate node1"), ExecutedCommand(20.0, "heal node1"))
    times = ((1062, 0.0), (1135, 10.0), (1062, 21.0), (1135, 50.0))
    events = tuple(event(number, at, node="node1") for number, at in times)

    assert compute_metrics(run(events=events, deeds=deeds))["false-downs"] == 1


def test_a_fault_lasts_until_the_line_that_heals_it_or_to_the_end() -> None:
    deeds = (
        ExecutedCommand(5.0, "partition node1,node2 node3,c1"),
        ExecutedCommand(6.0, "pause-agent node3"),
        ExecutedCommand(8.0, "heal node1,node2 node3,c1"),
        ExecutedCommand(9.0, "migrate a to node1"),
    )

    periods = [
        (spell.hosts, spell.began_s, spell.ended_s)
        for spell in find_fault_periods(run(deeds=deeds))
    ]

    assert periods == [(("node1", "node2", "node3", "c1"), 5.0, 8.0), (("node3",), 6.0, 60.0)]


def test_times_count_from_when_the_cluster_was_formed() -> None:
    attempt = {"attempt": 1, "asked_at": 103.0, "ended_at": None}
    spans = [ran("b", "n", "1", 1, 100.0, 101.0), ran("a", "n", "2", 1, 102.0, 103.0)]

    history = build_history(100.0, 9.0, Record(spans), [], [event(1, 101.5)], [attempt], END)

    assert [row["at"] for row in history.events] == [1.5]
    assert [(row["asked_at"], row["ended_at"]) for row in history.attempts] == [(3.0, None)]
    assert [span.vm for span in history.spans] == ["a", "b"]


LOST = replace(ran("b", "node1", "3", 1, 0.0, 5.0), does="gone")
FAILED_OVER = (ran("a", "node1", "1", 1, 0.0, 5.0), ran("a", "node2", "2", 2, 11.0, 60.0))


@pytest.mark.parametrize("metric", ["gap", "client-gap", "failover"])
def test_outage_that_has_not_ended_never_passes(metric) -> None:
    history = run(*FAILED_OVER, LOST)

    exceeded = check(f"{metric} < 10s", history)
    assert [each.subject for each in exceeded.evidence if each.violations] == ["b"]
    assert check(f"{metric} < 100s", history).verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("text", ["gap < 10s", "failover < 10s", "restarts = 1", "restarts = 2"])
def test_observed_vm_does_not_vouch_for_an_unobserved_one(text) -> None:
    result = check(text, run(*FAILED_OVER, replace(LOST, spans=None)))

    assert result.verdict is Verdict.INCONCLUSIVE
    assert "not checked: b" in result.observed


@pytest.mark.parametrize(
    "text",
    [
        "gap < 1s",
        "client-gap < 1s",
        "restarts = 0",
        "no false down",
        "no event 1135",
        "no attempt 1 failed",
        "no attempt 1 at S6",
        "no b on node1",
    ],
)
def test_run_in_which_nothing_was_seen_passes_nothing(text) -> None:
    assert check(text, run()).verdict is Verdict.INCONCLUSIVE


def test_client_that_still_waits_does_not_pass() -> None:
    history = replace(run(*FAILED_OVER), clients={"a": (100, 6.5)})
    outage = Disruption("a", "client-outage", 59.0, 1.0, has_ended=False)

    assert check("client-gap < 10s", history).verdict is Verdict.PASS
    assert check("client-gap < 10s", replace(history, disruptions=(outage,))).is_unmet
    assert check("client-gap < 10s", replace(history, clients={})).is_unmet


@pytest.mark.parametrize(
    ("victim", "fired_s", "false_downs"), [("node1", 6.0, 0), ("node2", 6.0, 1), ("node1", 20.0, 1)]
)
def test_fault_on_a_role_explains_its_victim_once_it_has_fired(victim, fired_s, false_downs):
    fault = ExecutedCommand(5.0, "fault kill source at=commit", (victim,), fired_s)
    history = run(events=(event(1135, 10.0, node="node1"),), deeds=(fault,))

    assert compute_metrics(history)["false-downs"] == false_downs


def test_lost_memory_counts_as_a_restart_although_the_vm_stays_down():
    assert check("restarts = 0", run(LOST)).verdict is Verdict.FAIL


def test_gap_includes_the_boot_and_failover_does_not():
    first, second = FAILED_OVER

    metrics = compute_metrics(run(first, replace(second, reports_ready=True, ready_s=20.0)))

    assert metrics["gap"] == 15.0
    assert metrics["failover"] == 6.0


@pytest.mark.parametrize("reports_ready", [True, False])
def test_gap_does_not_pass_if_the_end_of_the_boot_was_not_seen(reports_ready):
    first, second = FAILED_OVER
    history = run(first, replace(second, reports_ready=reports_ready))

    assert check("gap < 100s", history).verdict is Verdict.INCONCLUSIVE


def test_fault_with_a_lifetime_explains_nothing_after_it():
    fault = ExecutedCommand(5.0, "fault kill node1 for=2s", ("node1",), 6.0)

    (period,) = find_fault_periods(run(deeds=(fault,)))

    assert period.ended_s == 8.0
