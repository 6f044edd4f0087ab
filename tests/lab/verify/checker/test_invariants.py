"""Each invariant has a violating record, which must be caught, and a valid one."""

from dataclasses import replace

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import INVARIANTS, check_record
from lab.verify.checker.record import (
    End,
    Event,
    Keys,
    Leader,
    Line,
    Networks,
    Program,
    Reading,
    Record,
    Request,
    Shown,
    Status,
    Wires,
    Write,
)
from tests.lab.verify.checker.clusters import cluster, logged, vm
from tests.lab.verify.checker.lines import (
    NODES,
    OBSERVED,
    done,
    guest,
    knows,
    moved,
    owner,
    record,
    runs,
    verdict,
    view,
)
from tests.support.lab.checker_invariants import NEVER

WHOLE = [Wires(at=0.0, hurt=0), *knows(0.0, 1), view(0.0, 1)]
"""A lab in which nothing is broken."""

NODE = Shown(at=1.0, kind="node", name="node1", fields={"weight": 1})
WEIGHED = [
    NODE,
    Reading(at=1.0, began_s=0.5),
    done("weighNode", "node1", at=2.0, body={"weight": 0}),
]
GONE = Program(at=50.0, name="node3", does="gone", term=1, view=1)
LOST = [*WHOLE, *runs("node3", 1.0, 50.0), GONE]
"""node3 is killed, and with it vm1."""

STAYED = runs("node1", 1.0, 40.0)
MOVED = [*runs("node1", 1.0, 15.0, steps=70), *runs("node2", 15.5, 40.0, steps=70, epoch=2)]
SLEEPS = [replace(line, at=5.0, ran_s=5.0) for line in runs("node1", 1.0, 30.0)[:2]]
"""A frozen process: it has a lease for longer than it was seen to run."""


def held(at: float, **more: object) -> Line:
    """Return a line for the paused instance of vm1 on node1."""
    return replace(STAYED[1], at=at, does="stands", since_s=at, **more)


TARGET = replace(held(11.0), node="node2", copy="made for the migration")
SAVED = [Event(at=5.0, id=9034, vm="vm1"), Event(at=8.0, id=1200, vm="vm1")]

STOPPED = [*OBSERVED, *guest("node1", 1.0, 5.0), done("stopVm", at=4.9)]

CASES: dict[str, tuple[list[Line], list[Line]]] = {
    "I1": ([*runs("node1", 1.0, 9.0), *runs("node2", 8.9, 20.0, epoch=2)], MOVED),
    "I2": (
        [owner(1.0, "node1", 1), owner(2.0, "node2", 2), owner(3.0, "node3", 2)],
        [owner(1.0, "node1", 1), owner(2.0, "node2", 2), *runs("node2", 3.0, 4.0, epoch=2)],
    ),
    "I3": (
        [Keys(at=1.0, disk="d", keys=("a",)), Write(at=2.0, disk="d", key="b")],
        [Keys(at=1.0, disk="d", keys=("a", "b")), Write(at=2.0, disk="d", key="b")],
    ),
    "I4": (
        [*runs("node1", 1.0, 5.0, entries=9), *runs("node2", 8.0, 9.0, entries=8)],
        [*runs("node1", 1.0, 5.0, entries=9), *runs("node2", 8.0, 9.0, entries=9)],
    ),
    "I5": (moved(1.0, 3.0, verified=False), moved(1.0, 3.0, verified=True)),
    "I6": (
        [*moved(10.0, 12.0, "aborted"), TARGET, replace(TARGET, at=14.0)],
        [*moved(10.0, 12.0, "aborted"), TARGET, replace(TARGET, at=11.9, does="gone")],
    ),
    "I7": (
        [*knows(1.0, 1), *knows(2.0, 2, ["node1"]), view(3.0, 2)],
        [*knows(1.0, 1), *knows(2.0, 2, ["node1", "node2"]), view(3.0, 2)],
    ),
    "I8": (
        [Leader(at=1.0, name="c1", term=4), Leader(at=2.0, name="c2", term=4)],
        [Leader(at=1.0, name="c1", term=4), Leader(at=2.0, name="c2", term=5)],
    ),
    "I9": (
        [*moved(1.0, 3.0), Event(at=3.0, id=21502, attempt=1)],
        [*moved(1.0, 3.0), Event(at=3.0, id=20418, attempt=1)],
    ),
    "I10": (
        [*moved(10.0, 12.0, "aborted"), STAYED[0], held(13.0, slowed=0.2)],
        [*moved(10.0, 12.0, "aborted"), STAYED[0], held(11.0, slowed=0.2), held(13.0)],
    ),
    "I11": (
        [owner(1.0, "node1", 1, kind="volume"), owner(2.0, "node2", 1, kind="volume")],
        [owner(1.0, "node1", 1, kind="volume"), owner(2.0, "node2", 2, kind="volume")],
    ),
    "I12": (
        [*moved(1.0, 5.0), *moved(4.0, 9.0, number=2, source="node2", target="node3")],
        [*moved(1.0, 5.0), *moved(5.0, 9.0, number=2, source="node2", target="node3")],
    ),
    "I13": (
        [Networks(at=0.0, names=("fast",)), *moved(1.0, 3.0, network="office")],
        [Networks(at=0.0, names=("fast", "office")), *moved(1.0, 3.0, network="office")],
    ),
    "I16": (
        [*moved(14.0, 17.0), *MOVED[:3], *runs("node2", 15.4, 40.0, steps=69)],
        [*moved(14.0, 17.0), *MOVED[:3], *runs("node2", 15.4, 40.0, steps=70)],
    ),
    "I17": ([*SLEEPS, *runs("node2", 29.0, 40.0)], [*SLEEPS, *runs("node2", 31.0, 40.0)]),
    "I18": (
        [*knows(1.0, 2), view(2.0, 2), *knows(3.0, 1, ["node1", "node2"])],
        [*knows(1.0, 2), view(2.0, 2), *knows(3.0, 1, ["node1"]), *knows(3.0, 0, ["node2"])],
    ),
    "I19": (
        [*SLEEPS, Event(at=29.9, id=1135, node="node1")],
        [*SLEEPS, Event(at=30.0, id=1135, node="node1")],
    ),
    "I41": (
        [*SAVED, *runs("node1", 9.0, 20.0, booted=True)],
        [*SAVED, *runs("node1", 9.0, 20.0, booted=False)],
    ),
    "I42": (
        [*STOPPED, Event(at=6.0, id=1200, vm="vm1"), *guest("node2", 7.0, 9.0, epoch=2)],
        STOPPED,
    ),
    "I43": (
        [*WHOLE, done("pauseNode", "node2", at=1.0), *moved(2.0, 3.0)],
        [*WHOLE, done("pauseNode", "node2", at=2.5), *moved(2.0, 3.0)],
    ),
    "I44": (
        [*WEIGHED, Reading(at=4.0, began_s=3.0, continues=True)],
        [
            *WEIGHED,
            replace(NODE, at=4.0, fields={"weight": 0}),
            Reading(at=4.0, began_s=3.0, continues=True),
        ],
    ),
    "I45": (
        cluster(vm(changes={"machine.PossibleOwners": ("node1",)}), logged(1200, 9.0, "node2")),
        cluster(logged(1200, 9.0, "node2")),
    ),
    "I46": (cluster(*moved(2.0, 3.0)), cluster(done("migrateVm", at=2.0), *moved(2.0, 3.0))),
    "L21": (cluster(Status(at=9.0, has_quorum=True, nodes={"node1": "Down"})), cluster()),
    "L1": (
        [*LOST, replace(STAYED[0], at=99.0, vm="other")],
        [*LOST, view(60.0, 2, NODES[:2]), replace(STAYED[0], at=99.0, vm="other")],
    ),
    "L2": (
        [*LOST, replace(STAYED[0], at=99.0, vm="other")],
        [*LOST, *runs("node1", 62.0, 99.0, epoch=2)],
    ),
    "L3": (
        [*WHOLE, view(90.0, 2, NODES[:2])],
        [*WHOLE, Event(at=88.0, id=9022, node="node3"), view(90.0, 2, NODES[:2])],
    ),
    "L4": (
        [*moved(1.0, 3.0)[:2], *runs("node2", 2.5, 99.0)],
        [*moved(1.0, 3.0), *runs("node2", 2.5, 99.0)],
    ),
    "L5": (
        [*WHOLE, Event(at=9.0, id=9041, attempt=1, vm="vm1"), *runs("node1", 1.0, 99.0)],
        [*WHOLE, Event(at=9.0, id=9041, attempt=1, vm="vm1"), *moved(12.0, 99.0)],
    ),
    "L6": (
        [*WHOLE, owner(1.0, "node2", 2), *runs("node1", 1.0, 99.0)[:2]],
        [*WHOLE, owner(1.0, "node1", 2), *runs("node1", 1.0, 99.0)[:2]],
    ),
    "L20": (
        [*OBSERVED, *guest("node1", 1.0, 5.0), End(at=99.0)],
        [*OBSERVED, *guest("node1", 1.0, 99.0)[:2]],
    ),
    "L10": (
        [*LOST, Status(at=61.0, has_quorum=True, nodes=dict.fromkeys(NODES, "Up")), End(at=200.0)],
        [
            *LOST,
            Status(at=61.0, has_quorum=True, nodes=dict.fromkeys(NODES, "Joining")),
            End(at=200.0),
        ],
    ),
}


def test_every_invariant_has_test_records_or_is_declared_uncheckable() -> None:
    assert {invariant.id for invariant in INVARIANTS} == CASES.keys() | NEVER
    empty = record(*WHOLE)
    lacking = {finding.invariant.id for finding in check_record(empty).findings if finding.reason}
    assert lacking >= NEVER


def test_single_copy_is_checked_after_forced_quorum() -> None:
    forced = view(9.0, 2, ["node2"], forced=True)
    in_turn = [*runs("node1", 1.0, 5.0), *runs("node2", 10.0, 30.0, epoch=2)]

    (first, *_) = check_record(record(*WHOLE, forced, *in_turn)).findings

    assert first.verdict is Verdict.HOLDS


def test_double_run_after_forced_quorum_is_not_checked() -> None:
    forced = view(9.0, 2, ["node2"], forced=True)
    twice = [*runs("node1", 1.0, 30.0), *runs("node2", 10.0, 30.0, epoch=2)]

    (first, *_) = check_record(record(*WHOLE, forced, *twice)).findings

    assert first.verdict is Verdict.NOT_CHECKED
    assert "forced at line 8" in first.reason


@pytest.mark.parametrize("identity", CASES)
def test_violating_record_is_caught(identity: str) -> None:
    assert verdict(identity, CASES[identity][0]) is Verdict.VIOLATED


@pytest.mark.parametrize("identity", CASES)
def test_valid_record_passes(identity: str) -> None:
    assert verdict(identity, CASES[identity][1]) is Verdict.HOLDS


def test_restart_on_target_after_abort_is_not_a_leftover_migration_copy() -> None:
    """The guest died; the abort is observed after the VM has restarted on the target."""
    begun, decided, ended = moved(10.0, 12.0, "aborted")
    late = [begun, replace(decided, at=13.0), replace(ended, at=13.1)]

    assert verdict("I6", [*late, *runs("node2", 12.1, 40.0, epoch=3)]) is Verdict.HOLDS
    assert verdict("I6", [*late, *runs("node2", 11.9, 40.0)]) is Verdict.VIOLATED


def test_target_removed_in_an_unobserved_view_may_keep_its_copy() -> None:
    aborted, asleep = moved(10.0, 12.0, "aborted"), [TARGET, replace(TARGET, at=14.0)]
    views = [view(1.0, 1), view(15.0, 2, ["node1", "node3"])]
    removed = Event(at=11.9, id=1135, node="node2")

    assert verdict("I6", [*aborted, *asleep, *views]) is Verdict.VIOLATED
    assert verdict("I6", [*aborted, *asleep, *views, removed]) is Verdict.NOT_CHECKED
    assert verdict("I6", [*aborted, *asleep, *views, replace(removed, node="node3")]) is (
        Verdict.VIOLATED
    )


def test_memory_that_differs_is_a_violation_even_if_the_migration_was_aborted():
    assert verdict("I5", moved(1.0, 3.0, "aborted", verified=False)) is Verdict.VIOLATED


@pytest.mark.parametrize("identity", ["I6", "I10", "I16"])
def test_migration_of_a_guest_that_was_not_seen_is_not_checked(identity):
    decision = "aborted" if identity == "I6" else "committed"

    assert verdict(identity, moved(1.0, 3.0, decision)) is Verdict.NOT_CHECKED


@pytest.mark.parametrize(("hold", "is_expected"), [("suspend", True), ("attempt", False)])
def test_only_a_paused_guest_is_expected_not_to_run_on_the_target(hold, is_expected):
    lines = [*guest("node1", 1.0, 15.0, holds=(hold,), steps=70), *moved(10.0, 20.0)]

    findings = {each.invariant.id: each for each in check_record(record(*lines)).findings}

    (migration,) = findings["I16"].evidence
    assert migration.verdict is Verdict.NOT_CHECKED
    assert migration.is_expected is is_expected


def test_one_compared_migration_does_not_vouch_for_another():
    lines = [*moved(1.0, 3.0, verified=True), *moved(4.0, 6.0, number=2)]

    assert verdict("I5", lines) is Verdict.NOT_CHECKED


def test_idle_vm_is_named_but_leaves_the_check_conclusive():
    result = check_record(record(*STAYED, Status(at=2.0, vms={"vm1": "Online", "web": "Online"})))

    assert result.findings[0].verdict is Verdict.NOT_CHECKED
    assert result.findings[0].reason.startswith("web, ")
    assert not result.inconclusive_reason


def test_stray_copy_is_found_long_after_a_migration():
    assert verdict("L6", [*CASES["L6"][0], *moved(2.0, 4.0)]) is Verdict.VIOLATED


@pytest.mark.parametrize("identity", ["I7", "I18"])
def test_cluster_that_is_formed_again_counts_its_views_anew(identity):
    first = [*knows(1.0, 5), view(2.0, 5), *knows(4.0, 0)]
    second = [Event(at=5.0, id=1061), *knows(6.0, 1), view(7.0, 1), *knows(9.0, 1)]

    assert verdict(identity, [*first, *second]) is Verdict.HOLDS


@pytest.mark.parametrize(("number", "expected"), [(2, Verdict.VIOLATED), (3, Verdict.NOT_CHECKED)])
def test_view_needs_the_previous_votes_only_if_the_record_has_the_previous_view(number, expected):
    first = [*knows(1.0, 1), view(2.0, 1, votes={"node1": 1})]
    later = [*knows(4.0, number, ["node2", "node3"]), view(5.0, number)]

    assert verdict("I7", [*first, *later]) is expected


def test_volume_is_known_by_its_disk_when_its_name_goes_to_another():
    removed = owner(1.0, "node1", 7, "Volume1", kind="volume", disk="a")
    added = owner(2.0, "node2", 1, "Volume1", kind="volume", disk="b")
    renamed = owner(3.0, "node2", 7, "Data", kind="volume", disk="a")

    assert verdict("I11", [removed, added]) is Verdict.HOLDS
    assert verdict("I11", [removed, added, renamed]) is Verdict.VIOLATED


def test_no_rule_sees_a_dry_run():
    real = Request(at=1.0, id="1", operation="evictNode", subject="node1", began_s=1.0)
    dry = replace(real, id="2", options=("dry_run",))

    assert Record([real, dry]).lines == (real,)
