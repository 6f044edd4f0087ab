"""Each check of the demo detects the failure that it is meant to detect."""

import io
from collections.abc import Sequence
from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from cli.io.terminal import Terminal
from lab.commands.demo import checks
from lab.commands.demo.checks import Check, Sample
from lab.commands.demo.report import Report, Result, exit_code, to_json
from lab.commands.demo.steps import STEPS
from lab.net.clients.clients import LoadResult
from lab.net.traffic import ClassTraffic

Row = dict[str, Any]


def vm(steps: int = 10, **fields: Any) -> Row:
    row = {"name": "sql01", "state": "Online", "node": "node2", "epoch": 2, "steps": steps}
    return {**row, "memory_bytes": 8192, **fields}


def record(**fields: Any) -> Row:
    row = {
        "attempt": 1,
        "vm": "sql01",
        "source": "node1",
        "target": "node2",
        "network": "migration",
        "outcome": "completed",
        "reason": "the rest is small",
        "total_s": 1.0,
        "blackout_s": 0.02,
        "blackout": {"pause": 0.02},
        "rounds": [
            {
                "round": 0,
                "pages": 1,
                "deferred_pages": 1,
                "zero_pages": 0,
                "wire_bytes": 8192,
                "seconds": 0.5,
                "dirty_pages_at_end": 1,
                "dirty_bytes_per_s": 4096.0,
            }
        ],
        "wire_bytes": 8192,
        "goodput_bytes_per_s": 16384.0,
        "verified": True,
        "asked_at": 100.0,
        "ended_at": 101.0,
    }
    return {**row, **fields}


def coming_online(name: str = "sql01", **fields: Any) -> Row:
    return {"id": 1200, "vm": name, "node": "node1", "epoch": 3, **fields}


def moved() -> list[Row]:
    return [vm(10, node="node1", epoch=1), vm(20), vm(30)]


def test_created_check_requires_an_online_vm_that_makes_progress() -> None:
    assert checks.check_created(vm(1), vm(2)).ok
    assert checks.check_created(vm(2), vm(2)).ok is False
    assert checks.check_created(vm(1, state="OnlinePending"), vm(2)).ok is False


@pytest.mark.parametrize(
    ("changed", "load", "ok", "fragment"),
    [
        ({}, LoadResult(900, (0.004, 0.012)), True, "12.0 ms"),
        ({"outcome": "failed", "reason": "no route"}, LoadResult(9, (0.1,)), False, "no route"),
        ({}, LoadResult(9, (0.1,), ("connection lost",)), False, "connection lost"),
        ({}, LoadResult(0, (0.0,)), False, "no reply"),
    ],
)
def test_client_check_reports_the_longest_wait_or_the_failure(changed, load, ok, fragment):
    check = checks.check_served(record(**changed), load)

    assert check.ok is ok
    assert fragment in check.message


def test_migration_check_passes_for_a_correct_migration() -> None:
    check = checks.check_migrated(record(), moved(), [])

    assert check.ok
    assert "10 steps before, 20 after" in check.message
    assert "20.0 ms" in check.message


@pytest.mark.parametrize(
    ("changed", "vms", "events", "fragment"),
    [
        ({"outcome": "failed", "reason": "node2 went away"}, moved(), [], "node2 went away"),
        ({"verified": False}, moved(), [], "byte-identical"),
        ({"verified": None}, moved(), [], "byte-identical"),
        ({"rounds": []}, moved(), [], "round 0"),
        ({"blackout": {}}, moved(), [], "blackout"),
        ({}, [vm(10, epoch=1), vm(20, node="node1"), vm(30, node="node1")], [], "on node1"),
        ({}, [vm(10, epoch=1), vm(20), vm(30, epoch=3)], [], "epoch went from 1 to 3"),
        ({}, moved(), [coming_online()], "was restarted"),
        ({}, [vm(10, epoch=1), vm(5), vm(30)], [], "did not resume"),
        ({}, [vm(10, epoch=1), vm(20), vm(20)], [], "did not resume"),
    ],
)
def test_migration_check_fails_for_each_unmet_condition(
    changed: Row, vms: Sequence[Row], events: Sequence[Row], fragment: str
) -> None:
    check = checks.check_migrated(record(**changed), vms, events)

    assert check.ok is False
    assert fragment in check.message


def test_migration_check_ignores_the_start_of_another_vm() -> None:
    assert checks.check_migrated(record(), moved(), [coming_online("web01")]).ok


def other(**fields: Any) -> Row:
    return record(vm="app01", source="node3", target="node4", **fields)


def test_concurrency_check_requires_overlap_on_disjoint_node_pairs() -> None:
    assert checks.check_concurrent([record(), other(asked_at=100.9, ended_at=102.0)]).ok
    assert checks.check_concurrent([record(), other(asked_at=101.1, ended_at=102.0)]).ok is None
    assert checks.check_concurrent([record(), other(outcome="failed")]).ok is False
    assert checks.check_concurrent([record(), {**other(), "target": "node1"}]).ok is False


def refusal(**fields: Any) -> Row:
    answer = {"status": 409, "code": "node-busy", "message": "node2 is busy: wait."}
    return {**answer, "record": record(outcome="refused"), **fields}


def test_refusal_check_requires_busy_node_record_and_unchanged_vm() -> None:
    before = vm(1)

    assert checks.check_refused(refusal(), "web01", before, vm(5)).ok
    assert checks.check_refused(None, "web01", before, vm(5)).ok is False
    assert checks.check_refused(refusal(code="no-memory"), "web01", before, vm(5)).ok is False
    assert checks.check_refused(refusal(record=None), "web01", before, vm(5)).ok is False
    assert checks.check_refused(refusal(), "web01", before, vm(5, epoch=3)).ok is False


def samples(*pairs: tuple[float, int]) -> list[Sample]:
    return [Sample(at, steps) for at, steps in pairs]


def test_longest_stall_is_the_longest_time_without_guest_progress() -> None:
    assert checks.longest_stall_s([]) == 0.0
    assert checks.longest_stall_s(samples((0, 1), (1, 2), (2, 2), (3, 2), (4, 3), (5, 4))) == 3.0
    assert checks.longest_stall_s(samples((0, 1), (1, 2), (6, 2))) == 5.0


GROWING = samples((0.0, 1), (1.0, 5), (2.0, 9))
ABORTED: Row = {"outcome": "failed", "reason": "node2 was lost", "blackout": {}, "verified": None}
STAYED = vm(9, node="node1")


def test_target_kill_check_passes_if_the_guest_keeps_running() -> None:
    check = checks.check_target_killed(record(**ABORTED), "S5", GROWING, STAYED, [])

    assert check.ok
    assert "kept running on node1 (8 steps meanwhile): node2 was lost" in check.message


@pytest.mark.parametrize("step", ["", "S4", "S11"])
def test_target_kill_outside_the_memory_copy_is_inconclusive(step: str) -> None:
    assert checks.check_target_killed(record(**ABORTED), step, GROWING, STAYED, []).ok is None


def test_target_kill_after_the_migration_ended_is_inconclusive() -> None:
    assert checks.check_target_killed(record(), "S6", GROWING, STAYED, []).ok is None


@pytest.mark.parametrize(
    ("changed", "seen", "now", "events"),
    [
        ({"outcome": "cancelled"}, GROWING, STAYED, []),
        ({"reason": ""}, GROWING, STAYED, []),
        ({"blackout": {"pause": 0.1}}, GROWING, STAYED, []),
        ({}, GROWING, vm(9), []),
        ({}, GROWING, STAYED, [coming_online()]),
        ({}, samples((0.0, 5), (1.0, 5)), STAYED, []),
        ({}, samples((0.0, 1), (1.0, 5), (9.0, 6)), STAYED, []),
    ],
)
def test_target_kill_check_fails_if_the_guest_was_affected(
    changed: Row, seen: list[Sample], now: Row, events: list[Row]
) -> None:
    failed = record(**{**ABORTED, **changed})

    assert checks.check_target_killed(failed, "S6", seen, now, events).ok is False


def failover(**changed: Any) -> Check:
    facts: dict[str, Any] = {
        "victim": {"name": "node4", "state": "Down"},
        "lost": [vm(50, node="node4", epoch=2)],
        "now": [vm(3, node="node1", epoch=3)],
        "later": [vm(9, node="node1", epoch=3)],
        "events": [coming_online()],
        "bystander": [vm(1, name="web01"), vm(2, name="web01")],
    }
    return checks.check_failed_over(**{**facts, **changed})


def test_the_vms_of_a_killed_node_are_started_once_elsewhere() -> None:
    check = failover()

    assert check.ok
    assert check.message == "each VM restarted exactly once: sql01 on node1 at epoch 3"


@pytest.mark.parametrize(
    ("changed", "fragment"),
    [
        ({"lost": [], "now": [], "later": []}, "no VM"),
        ({"victim": {"name": "node4", "state": "Up"}}, "is Up, not Down"),
        ({"now": [vm(3, node="node4", epoch=3)]}, "Online on node4"),
        ({"events": []}, "started 0 times"),
        ({"events": [coming_online(), coming_online(node="node3", epoch=4)]}, "started 2 times"),
        ({"events": [coming_online(node="node3")]}, "different node or epoch"),
        ({"lost": [vm(50, node="node4", epoch=3)]}, "epochs of sql01 were 3, 3, 3"),
        ({"later": [vm(3, node="node1", epoch=3)]}, "is making no progress"),
        ({"bystander": [vm(1), vm(2, epoch=9)]}, "was moved or restarted"),
        ({"bystander": [vm(2), vm(2)]}, "made no progress"),
    ],
)
def test_failover_check_fails_for_each_unmet_condition(changed: Row, fragment: str) -> None:
    check = failover(**changed)

    assert check.ok is False
    assert fragment in check.message


def test_rejoin_check_requires_node_up_and_quorum_kept() -> None:
    assert checks.check_rejoined({"name": "node2", "state": "Up"}, True).ok
    assert checks.check_rejoined({"name": "node2", "state": "Joining"}, True).ok is False
    assert checks.check_rejoined({"name": "node2", "state": "Up"}, False).ok is False


def test_shutdown_check_requires_no_leftover_processes_or_files() -> None:
    assert checks.check_shut_down([], False).ok
    assert checks.check_shut_down([17], False).message == "still running: pid 17"
    assert checks.check_shut_down([], True).ok is False


def results(*verdicts: bool | None) -> list[Result]:
    return [Result(f"step-{ok}", Check(ok, "so it was"), 0.5, {"n": 1}) for ok in verdicts]


@pytest.mark.parametrize(
    ("verdicts", "wanted", "code"),
    [
        ((True, True), 2, EXIT_OK),
        ((True,), 2, EXIT_FAILED),
        ((True, False), 2, EXIT_FAILED),
        ((True, None), 2, EXIT_INCONCLUSIVE),
        ((None, False), 2, EXIT_FAILED),
        ((), 1, EXIT_FAILED),
    ],
)
def test_exit_code_is_0_only_if_every_step_passed(
    verdicts: tuple[bool | None, ...], wanted: int, code: int
) -> None:
    assert exit_code(results(*verdicts), wanted) == code


def test_json_has_every_step_with_verdict_and_facts() -> None:
    data = to_json("demo-1", results(True, None), EXIT_INCONCLUSIVE, 3.0)

    assert (data["lab"], data["ok"], data["seconds"]) == ("demo-1", False, 3.0)
    assert data["steps"][0] == {
        "step": "step-True",
        "ok": True,
        "verdict": "so it was",
        "seconds": 0.5,
        "n": 1,
    }


def test_report_prints_steps_unless_silent() -> None:
    said = []
    for silent in (False, True):
        out = io.StringIO()
        report = Report(Terminal(file=out, width=120), silent=silent, verbose=True)
        report.title(1, "A step")
        report.note("a [remark]")
        report.record(record())
        report.verdict(results(None)[0])
        report.end(EXIT_INCONCLUSIVE, 2.0, "logs/here")
        said.append(out.getvalue())

    assert all(
        word in said[0]
        for word in ("1. A step", "a [remark]", "byte-identical", "? so it was", "logs/here")
    )
    assert said[1] == ""


def test_demo_step_names_are_unique() -> None:
    assert len({name for name, _, _ in STEPS}) == len(STEPS)


def test_report_without_verbose_shows_only_the_chosen_rounds() -> None:
    out = io.StringIO()
    report = Report(Terminal(file=out, width=120), silent=False)

    report.detail("a remark")
    report.record(record())
    assert out.getvalue() == ""

    report.record(record(), show_rounds=True)
    assert "round" in out.getvalue().lower()
    assert "Throughput:" not in out.getvalue()


@pytest.mark.parametrize(
    ("after", "ok"), [(vm(20), True), (vm(10), False), (vm(20, epoch=3), False)]
)
def test_guest_must_keep_writing_while_its_volume_moves(after, ok):
    assert checks.check_volume_moved("node1", "node3", vm(10), after).ok is ok


@pytest.mark.parametrize(
    ("attempt", "ok"),
    [
        (record(network="management"), True),
        (record(network="csv"), False),
        (record(network="management", outcome="failed"), False),
    ],
)
def test_migration_must_complete_on_the_next_network(attempt, ok):
    assert checks.check_next_network(attempt, "management").ok is ok


@pytest.mark.parametrize(
    ("wire_bytes", "seconds", "dropped", "events", "ok"),
    [
        (2800, 3, 0, [], True),
        (2800, 3, 1, [], False),
        (2800, 3, 0, [{"id": 1135, "node": "node2"}], False),
        (1500, 3, 0, [], None),
        (950, 1, 0, [], None),
    ],
)
def test_heartbeats_count_only_on_a_saturated_link(wire_bytes, seconds, dropped, events, ok):
    attempt = record(rounds=[{"wire_bytes": wire_bytes, "seconds": seconds}])
    heartbeats = ClassTraffic(dropped_packets=dropped)

    check = checks.check_heartbeats_passed(
        attempt, heartbeats, events, network="migration", rate_bytes_per_s=1000, timeout_s=2
    )

    assert check.ok is ok


def test_heartbeats_do_not_count_if_the_migration_took_another_network():
    attempt = record(rounds=[{"wire_bytes": 2800, "seconds": 3}])

    check = checks.check_heartbeats_passed(
        attempt, ClassTraffic(), [], network="management", rate_bytes_per_s=1000, timeout_s=2
    )

    assert check.ok is False


@pytest.mark.parametrize(
    ("present", "gap_s", "ok"), [(3, 0.5, True), (3, -0.1, False), (4, 0.5, False), (2, 0.5, False)]
)
def test_minority_must_stop_its_guest_before_the_majority_starts_it(present, gap_s, ok):
    quorum = {"has_quorum": present > 2, "present": present, "votes": 4}

    assert checks.check_minority_stopped("node4", vm(), quorum, gap_s).ok is ok
