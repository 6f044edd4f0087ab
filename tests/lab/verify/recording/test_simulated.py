"""Records of simulated clusters: correct runs pass the checker, and mutants are caught."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Any

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import CheckResult, check_record
from lab.verify.checker.record import Access, Line, Record, read_record, serialize_line
from lab.verify.checker.writes import check_writes
from lab.verify.recording.simulated import SimRecorder
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.invariants.checker import Checker
from lab.verify.simulation.violation import Violation
from tests import directed_scenarios, mutants, vote_scenarios
from tests.lab.verify.checker.lines import violations
from tests.mutants import instead
from tests.rigs.sim.seeds import migration_seeds, storage_seeds

EARS = (
    "after_event",
    "on_guest_start",
    "check_memory",
    "on_agent_message",
    "on_coordinator_message",
)
"""Where the simulation's own checker hears what happens, and objects."""


def broken(judgement: CheckResult) -> set[str]:
    return {
        finding.invariant.id
        for finding in judgement.findings
        if finding.verdict is Verdict.VIOLATED
    }


def kept(judgement: CheckResult) -> set[str]:
    return {
        finding.invariant.id for finding in judgement.findings if finding.verdict is Verdict.HOLDS
    }


@contextlib.contextmanager
def unchecked() -> Iterator[None]:
    """Disable the simulation's own checker, so that a run continues after a violation."""

    def silent(hear: Any) -> Any:
        def heard(self: Any, *what: Any) -> None:
            with contextlib.suppress(Violation):
                hear(self, *what)

        return heard

    with contextlib.ExitStack() as stack:
        for name in EARS:
            stack.enter_context(instead(Checker, name, silent))
        yield


@contextlib.contextmanager
def recording() -> Iterator[Callable[[], CheckResult]]:
    """Record every new cluster; yield a function that stops and checks the record."""
    lines: list[Line] = []
    recorders: list[SimRecorder] = []

    def with_recorder(init: Any) -> Any:
        def begun(self: Any, *args: Any) -> None:
            init(self, *args)
            recorders.append(SimRecorder(self, lines.append))

        return begun

    def judge() -> CheckResult:
        recorders[0].end()
        return check_record(read_record(map(serialize_line, lines)))

    with instead(SimCluster, "__init__", with_recorder):
        yield judge


CAUGHT: list[tuple[Callable[[], AbstractContextManager[None]], Callable[[], SimCluster], str]] = [
    (mutants.resume_the_source_after_the_commit, directed_scenarios.migration, "I9"),
    (mutants.let_a_worker_outlive_its_lease, directed_scenarios.owner_cut_off, "I1"),
    (mutants.skip_the_epoch_check, directed_scenarios.stale_start, "I1"),
    (mutants.keep_the_throttle, directed_scenarios.throttled_and_cancelled, "I10"),
    (mutants.admit_two_migrations, directed_scenarios.two_migrations_of_one_node, "I12"),
    (
        mutants.acknowledge_a_view_before_promises_ran_out,
        directed_scenarios.grantor_loses_the_route,
        "I17",
    ),
    (mutants.count_the_witness_twice, vote_scenarios.holder_alone_with_the_coordinator, "I7"),
]


@pytest.mark.parametrize(
    ("mutant", "scenario", "identity"), CAUGHT, ids=lambda value: getattr(value, "__name__", value)
)
def test_mutant_is_caught_from_the_record_alone(
    mutant: Callable[[], AbstractContextManager[None]],
    scenario: Callable[[], SimCluster],
    identity: str,
) -> None:
    with recording() as judge:
        with mutant(), unchecked():
            with contextlib.suppress(AssertionError):  # it does not end well, either
                scenario()
            report = judge()

    assert identity in broken(report)


@pytest.mark.parametrize(
    ("scenario", "identity"), [(scenario, identity) for _, scenario, identity in CAUGHT]
)
def test_same_scenario_passes_without_the_mutant(
    scenario: Callable[[], SimCluster], identity: str
) -> None:
    with recording() as judge:
        scenario()
        report = judge()

    assert not broken(report)
    assert identity in kept(report)


def test_recording_does_not_change_a_seeds_run() -> None:
    with recording() as judge:
        report = migration_seeds.MigrationRun(407).run()
        judgement = judge()

    assert report.fingerprint == migration_seeds.MigrationRun(407).run().fingerprint
    assert not judgement.inconclusive_reason
    assert not broken(judgement)
    assert kept(judgement) >= {"I1", "I2", "I6", "I7", "I8", "I17", "I18", "L3", "L4", "L6"}


def test_storage_seed_record_passes_and_tampered_block_histories_fail() -> None:
    with recording() as judge:
        player = storage_seeds.StorageRun(3)
        player.run()
        report = judge()

    assert not broken(report)
    assert kept(report) >= {"I3", "I4", "I11"}
    accesses = [*player.cluster.disk_history.lines()]
    assert not violations(check_writes(Record(accesses)))
    read, (oldest, newest) = a_read_after_writes(accesses)
    older = replace(read, value=oldest.value)
    lies = {
        "an old value is read": [older if access is read else access for access in accesses],
        "nobody wrote what is read": [access for access in accesses if access is not newest],
        "it is read before it is written": [
            replace(access, began_s=read.ended_s + 1.0, ended_s=read.ended_s + 2.0)
            if access is newest
            else access
            for access in accesses
        ],
    }
    for lie, lines in lies.items():
        assert violations(check_writes(Record(lines))), lie


def a_read_after_writes(accesses: Sequence[Access]) -> tuple[Access, tuple[Access, Access]]:
    """Return a completed read, its block's first write, and the write that it saw."""
    for read in reversed(accesses):
        same = [access for access in accesses if (access.vm, access.block) == (read.vm, read.block)]
        writes = [
            access for access in same if access.does == "writes" and access.ended_s is not None
        ]
        matching = [write for write in writes if write.value == read.value]
        if (
            read.does == "reads"
            and read.ended_s is not None
            and len(matching) == 1
            and len(writes) > 2
        ):
            return read, (writes[0], matching[0])
    raise AssertionError("no ledger has looked at its head")
