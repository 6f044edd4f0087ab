"""Running a validation through the core: node selection, timeouts and stored results."""

from typing import Any

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.requests import Accepted, Declined
from coordinator.validation.catalogue import TESTS, Stage, select_tests
from coordinator.validation.runner import RETAINED_VALIDATIONS, CancelValidation, ValidateNodes
from protocol.messages import Measure
from protocol.messages.validations import CollectInventory, DiskTestOp, RunDiskTests
from protocol.names import NodeName
from tests.coordinator.builders import TIMING, A, B, C
from tests.coordinator.driver import another, formed
from tests.support.coordinator.validation_runner import measuring, newest, result, validate, waiting


def test_nodes_are_validated_before_there_is_a_cluster() -> None:
    world = waiting()
    disks = measuring(world)

    row = validate(world, A, B)

    assert (row["state"], row["nodes"]) == ("Completed", ["a", "b"])
    assert row["result"] == "ClusterApproved", [
        line for test in row["tests"] for line in test["lines"] if line["result"] != "Success"
    ]
    assert result(row, "Validate Disk Failover") == "Success"
    assert "Cluster Configuration" not in {
        entry["category"] for entry in (*row["categories"], *row["tests"])
    }
    assert not disks.holders
    assert not any(disks.keys.values()), "no key is left"
    assert isinstance(world.ask(FormCluster("test", (A, B, C), TIMING)), Accepted | None)


def test_cluster_tests_alone_are_refused_for_unclustered_nodes() -> None:
    refusal = waiting().ask(ValidateNodes((A, B), include=("Cluster Configuration",)))

    assert isinstance(refusal, Declined)
    assert refusal.code == "no-tests"
    assert "need a cluster" in refusal.message


def test_validating_one_member_validates_all_members() -> None:
    world = formed()
    measuring(world)

    row = validate(world, A)

    assert row["nodes"] == ["a", "b", "c"]
    assert result(row, "Validate Quorum Configuration") == "Success"
    assert 9003 in world.events()


def test_disconnected_node_fails_validation_without_delay() -> None:
    world = formed()
    measuring(world)
    world.disconnect("c")

    row = validate(world)

    assert (row["state"], row["result"]) == ("Completed", "ClusterNotApproved")
    lines = [line["text"] for test in row["tests"] for line in test["lines"]]
    assert "Node c was not tested: it is not connected to the coordinator." in lines


@pytest.mark.parametrize("asked", [CollectInventory, RunDiskTests])
def test_silent_node_times_out_and_fails_validation(asked: type) -> None:
    world = formed()
    disks = measuring(world, "b", asked)

    assert validate(world)["state"] == "Running"
    world.after(60.0)

    row = newest(world)
    assert (row["state"], row["result"]) == ("Completed", "ClusterNotApproved")
    assert not disks.holders


def test_only_selected_tests_are_run() -> None:
    world = formed()
    measuring(world)

    row = validate(world, include=("network",), ignore=("Validate Network Communication",))

    assert row["result"] == "ClusterSkippedTestsCompleted"
    assert result(row, "Validate IP Configuration") == "Success"
    assert result(row, "Validate Network Communication") == "Not Selected"
    assert not [
        action
        for action in world.sent(Measure)
        if isinstance(action.message.task, RunDiskTests)  # type: ignore[union-attr]
    ]


def test_an_inventory_asks_each_node_once() -> None:
    world = formed()
    measuring(world)

    validate(world, include=("Inventory",))

    assert len(world.sent(Measure)) == 3


@pytest.mark.parametrize(
    ("fields", "code", "fragment"),
    [
        ({"nodes": (NodeName("z"),)}, "unknown-node", "no node 'z'"),
        ({"include": ("Netwrok",)}, "unknown-test", "did you mean 'Network'?"),
        ({"include": ("Storage",), "ignore": ("storage",)}, "no-tests", "No tests are selected"),
    ],
)
def test_invalid_node_or_test_selection_is_refused_before_measuring(
    fields: dict[str, Any], code: str, fragment: str
) -> None:
    world = formed()
    measuring(world)

    refusal = world.ask(ValidateNodes(**fields))

    assert isinstance(refusal, Declined)
    assert refusal.code == code, refusal
    assert fragment in refusal.message
    assert not world.sent(Measure)


def test_second_validation_is_refused_while_one_is_running() -> None:
    world = formed()
    measuring(world, "b")
    validate(world)

    refusal = world.ask(ValidateNodes())

    assert isinstance(refusal, Declined)
    assert refusal.message == "Validation 1 is running: wait for it to end, or cancel it."


def test_cancel_releases_disks_and_marks_remaining_tests_cancelled() -> None:
    world = formed()
    disks = measuring(world, "b", RunDiskTests)
    assert validate(world)["state"] == "Running"

    assert world.ask(CancelValidation(1)) == Accepted({"validation": 1})

    row = newest(world)
    assert (row["state"], row["result"]) == ("Canceled", "ClusterNotApproved")
    assert result(row, "Validate Disk Failover") == "Canceled"
    assert result(row, "Validate IP Configuration") == "Success"
    assert (A, DiskTestOp.LEAVE) in disks.operations
    assert not disks.holders


def test_cancelling_validation_that_is_not_running_is_refused() -> None:
    refusal = formed().ask(CancelValidation(7))

    assert isinstance(refusal, Declined)
    assert refusal.code == "not-running"


def test_leader_change_cancels_running_validation() -> None:
    world = formed()
    measuring(world, "b")
    validate(world)

    heir = another(world)
    heir.begin()
    heir.connect()
    heir.after(1.0)

    row = newest(heir)
    assert (row["state"], row["message"]) == (
        "Canceled",
        "The coordinator that ran this validation lost leadership: run it again.",
    )


def test_only_newest_validations_are_retained() -> None:
    world = waiting("a")
    measuring(world)

    for _ in range(RETAINED_VALIDATIONS + 2):
        validate(world, include=("Inventory",))

    kept = [row["validation"] for row in world.core.snapshot().validations]
    assert kept == list(range(3, RETAINED_VALIDATIONS + 3))


def test_selection_defaults_to_all_tests_and_category_is_a_subset() -> None:
    every = frozenset(test.name for test in TESTS)

    assert select_tests((), ()) == every
    assert select_tests(("System Configuration",), ()) < every
    assert {test.stage for test in TESTS} == set(Stage)
