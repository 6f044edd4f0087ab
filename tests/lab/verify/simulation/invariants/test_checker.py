"""The simulation's checker detects each kind of invariant violation and accepts valid runs."""

from dataclasses import dataclass, field
from typing import Any, cast

import pytest

from agent.actions import NodeRecord
from coordinator.store.interface import Put, Txn
from lab.verify.simulation.guest import LeasePage, SimWorker, is_wave_consistent, wave_vm
from lab.verify.simulation.invariants.checker import CheckedStore, Checker
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.world import Clock, World
from protocol.messages import ViewAcked
from protocol.names import (
    ClusterId,
    Epoch,
    Hold,
    Incarnation,
    NodeName,
    Term,
    ViewNumber,
    VmName,
    VoteConfig,
)

VM = VmName("vm1")
HOME = ClusterId("home")
VOTER = NodeName("voter")
"""Has the only vote, and is in every view."""


@dataclass
class Machine:
    """A stub machine with a disk and no processes."""

    disk: NodeRecord = field(default_factory=NodeRecord)
    agent: None = None


class CheckerHarness:
    """A store, a checker and workers, without a coordinator or agents."""

    def __init__(self) -> None:
        self.world = World(1)
        self.truth = CheckedStore()
        self.term = self.truth.take_term(1, "c1")
        self.checker = Checker(self.world, self.truth)
        self.voter = Machine()
        self.checker.machines = cast(Any, {VOTER: self.voter})

    def write(self, **rows: dict[str, Any]) -> None:
        puts = tuple(Put(key.replace("_", "/"), value) for key, value in rows.items())
        self.truth.apply(Txn(self.term, puts=puts))
        self.checker.after_event()

    def view(self, number: int, *incarnations: str, held: bool = True) -> None:
        votes = {"index": 1, "votes": [[VOTER, 1]], "witness": None, "forced": False}
        members = [
            {"node": incarnation[:-2], "incarnation": incarnation}
            for incarnation in (*incarnations, f"{VOTER}-1")
        ]
        shown = {"members": members, "votes": votes}
        if held:
            self.acknowledge(number)
        self.write(view={"number": number, "term": 1, "held": held, "held_view": shown, **shown})

    def acknowledge(self, number: int) -> None:
        votes = VoteConfig(1, ((VOTER, 1),))
        self.voter.disk = NodeRecord(HOME, Term(1), ViewNumber(number), votes)
        incarnation = Incarnation(f"{VOTER}-1")
        message = ViewAcked(HOME, Term(1), incarnation, ViewNumber(number))
        self.checker.on_agent_message(VOTER, incarnation, message)

    def owner(self, incarnation: str, epoch: int, live: bool = True) -> None:
        row = {"owner_incarnation": incarnation, "epoch": epoch, "live": live, "attempt": None}
        self.write(vm_vm1=row)

    def worker(self, incarnation: str, epoch: int, lease_s: float = 100.0) -> SimWorker:
        clock = Clock(self.world)
        made = SimWorker(
            self.world,
            clock,
            LeasePage(lease_s),
            Incarnation(incarnation),
            VM,
            Epoch(epoch),
            wave_vm(10),
            Hold.NONE,
        )
        made.on_start = self.checker.on_guest_start
        self.checker.on_guest_created(made)
        return made


def attempt(decision: str, ended: float | None = None) -> dict[str, Any]:
    return {
        "vm": "vm1",
        "source": "a",
        "target": "b",
        "source_incarnation": "a-1",
        "target_incarnation": "b-1",
        "decision": decision,
        "ended_at": ended,
    }


def test_guest_may_run_on_its_owner() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1")
    harness.owner("a-1", 1)
    worker = harness.worker("a-1", 1)

    worker.update_run_state()

    assert worker.is_running()


def test_second_running_copy_is_detected_at_start() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1", "b-1")
    harness.owner("a-1", 1)
    harness.worker("a-1", 1).update_run_state()
    second = harness.worker("a-1", 1)

    with pytest.raises(Violation, match=r"vm1 starts on a-1.* \(I1\)$"):
        second.update_run_state()


def test_a_copy_whose_lease_has_ended_does_not_count_as_running() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1", "b-1")
    harness.owner("a-1", 1)
    first = harness.worker("a-1", 1, lease_s=5.0)
    first.update_run_state()
    harness.world.run(6.0)
    harness.view(2, "b-1")
    harness.owner("b-1", 2)

    second = harness.worker("b-1", 2)
    second.update_run_state()

    assert second.is_running()
    assert not first.is_running()


def test_guest_of_an_unknown_vm_is_a_violation() -> None:
    with pytest.raises(Violation, match="does not exist"):
        CheckerHarness().worker("a-1", 1).update_run_state()


def test_committing_a_view_while_an_excluded_node_runs_is_a_violation() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1", "b-1")
    harness.owner("a-1", 1)
    harness.worker("a-1", 1).update_run_state()

    with pytest.raises(Violation, match=r"view 2 .* without a-1.* \(I19\)$"):
        harness.view(2, "b-1")


def test_epoch_with_two_owners_or_decreasing_is_a_violation() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1", "b-1")
    harness.owner("a-1", 3)
    with pytest.raises(Violation, match="epoch 3 of vm1 has two owners: a-1"):
        harness.owner("b-1", 3)

    harness = CheckerHarness()
    harness.owner("a-1", 3, live=False)
    with pytest.raises(Violation, match=r"went from 3 back to 2 \(I2\)$"):
        harness.owner("a-1", 2, live=False)


def test_vm_owner_must_be_in_the_committed_view() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1")
    harness.owner("a-1", 1, live=False)

    with pytest.raises(Violation, match="b-1, which is not in the committed view"):
        harness.owner("b-1", 2)


def test_an_attempt_is_decided_once() -> None:
    harness = CheckerHarness()
    harness.write(attempt_1=attempt("aborted"))

    with pytest.raises(Violation, match=r"from aborted to committed \(I9\)$"):
        harness.write(attempt_1=attempt("committed"))


def test_a_node_takes_part_in_one_attempt_at_a_time() -> None:
    harness = CheckerHarness()
    harness.write(attempt_1=attempt("open"))
    with pytest.raises(Violation, match=r"attempts 1 and 2 .*\(I12\)$"):
        harness.write(attempt_2=attempt("open"))

    harness = CheckerHarness()
    harness.write(attempt_1=attempt("open"))
    harness.write(attempt_1=attempt("aborted", ended=1.0))
    harness.write(attempt_2=attempt("open"))
    assert harness.checker.attempts[2]["decision"] == "open"


def test_two_views_with_the_same_number_are_a_violation() -> None:
    harness = CheckerHarness()
    harness.view(1, "a-1", held=False)

    with pytest.raises(Violation, match=r"two different views .* 1 \(I18\)$"):
        harness.view(1, "b-1", held=False)


def test_decreasing_persisted_term_is_a_violation() -> None:
    harness = CheckerHarness()
    old, new = NodeRecord(HOME, highest_term=Term(3)), NodeRecord(HOME, highest_term=Term(2))

    with pytest.raises(Violation, match=r"went back.* \(I8\)$"):
        harness.checker.on_persist(NodeName("a"), old, new)


@pytest.mark.parametrize("count", [0, 1, 7, 15, 16, 200])
def test_wave_pattern_is_consistent_after_any_number_of_steps(count: int) -> None:
    worker = CheckerHarness().worker("a-1", 1)
    worker.step(count)

    assert is_wave_consistent(worker.pages)
    assert worker.steps == count


def test_stale_page_makes_the_wave_pattern_inconsistent() -> None:
    worker = CheckerHarness().worker("a-1", 1)
    worker.step(20)
    worker.pages[3] -= 1

    assert not is_wave_consistent(worker.pages)


def test_batched_and_single_steps_give_the_same_pages_and_dirty_bits() -> None:
    single, many = CheckerHarness().worker("a-1", 1), CheckerHarness().worker("a-1", 1)
    single.step(40)
    for _ in range(40):
        many.step(1)

    assert (single.pages, single.dirty) == (many.pages, many.dirty)
