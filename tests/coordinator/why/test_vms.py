"""Explanations of a VM's placement, current state and past downtime."""

from collections.abc import Callable

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from tests.coordinator.why.lab import ONE, SQL, TWO, AskedLab


def lost_with_its_node() -> AskedLab:
    lab = AskedLab()
    lab.cluster.machines[ONE].kill()
    lab.run(20.0)
    return lab


def lost_with_node_and_coordinator() -> AskedLab:
    lab = AskedLab()
    lab.cluster.machines[ONE].kill()
    lab.cluster.coordinators["c1"].kill()
    lab.run(5.0)
    lab.cluster.coordinators["c1"].start()
    lab.run(20.0)
    return lab


def failed_twice() -> AskedLab:
    lab = AskedLab()
    for _ in range(2):
        agent = lab.cluster.machines[ONE].agent
        assert agent is not None
        agent.vms.crash_worker(SQL)
        lab.run(8.0)
    return lab


def off_for_a_while() -> AskedLab:
    lab = AskedLab()
    lab.cluster.submit(StopVm(SQL))
    lab.run(8.0)
    lab.cluster.submit(StartVm(SQL))
    lab.run(8.0)
    return lab


def without_room() -> AskedLab:
    """Kill the VM's node while all others are paused, and restart it later."""
    lab = AskedLab(pages=2500)
    for node in list(lab.cluster.machines)[1:]:
        lab.cluster.submit(PauseNode(node, drain=False))
    lab.run(2.0)
    lab.cluster.machines[ONE].kill()
    lab.run(20.0)
    lab.cluster.machines[ONE].start()
    lab.run(15.0)
    return lab


def moved() -> AskedLab:
    lab = AskedLab()
    lab.cluster.submit(MoveGroup(SQL, TWO))
    lab.run(8.0)
    return lab


def drained() -> AskedLab:
    lab = AskedLab()
    lab.cluster.submit(PauseNode(ONE, drain=True))
    lab.run(10.0)
    return lab


@pytest.mark.parametrize(
    ("build_lab", "place", "downtime"),
    [
        (AskedLab, "created", ""),
        (lost_with_its_node, "failover", "silent"),
        (lost_with_node_and_coordinator, "failover", "starting"),
        (failed_twice, "failover", "starting"),
        (off_for_a_while, "created", "off"),
        (without_room, "created", "no-place"),
        (moved, "moved", "starting"),
        (drained, "migrated", ""),
    ],
)
def test_placement_and_downtime_causes_match_scenario(
    build_lab: Callable[[], AskedLab], place: str, downtime: str
) -> None:
    answers = build_lab().why_vm()

    assert "state" not in answers
    assert answers["place"].causes[0].code == place
    explanation = answers.get("downtime")
    assert ("" if explanation is None else explanation.causes[0].code) == downtime
    if explanation is not None:
        assert sum(cause.share or 0.0 for cause in explanation.causes) == pytest.approx(1.0)


def test_a_downtime_begins_when_the_node_was_last_heard() -> None:
    lab = AskedLab()
    killed_at = lab.cluster.world.now
    lab.cluster.machines[ONE].kill()
    lab.run(20.0)

    (silent, *_) = lab.why_vm()["downtime"].causes

    received, removed = silent.evidence
    assert received.at == pytest.approx(killed_at, abs=1.1)
    assert removed.event == 1135
    assert "removed from the active membership" in removed.text
    assert silent.seconds == pytest.approx((removed.at or 0.0) - (received.at or 0.0), abs=0.1)


def test_unobserved_node_failure_notes_that_outage_may_be_longer() -> None:
    seen, unseen = lost_with_its_node().why_vm(), lost_with_node_and_coordinator().why_vm()

    assert "the outage may have been longer" in str(unseen["downtime"].unrecorded)
    assert "the outage may have been longer" not in str(seen["downtime"].unrecorded)


def test_a_vm_whose_node_is_silent_waits_for_the_end_of_its_lease() -> None:
    lab = AskedLab()
    lab.cluster.machines[ONE].kill()
    lab.run(1.0)

    assert lab.why_vm()["state"].causes[0].code == "silent"


def test_unplaced_vm_explains_reason_and_downtime() -> None:
    lab = AskedLab()
    for node in list(lab.cluster.machines)[1:]:
        lab.cluster.submit(PauseNode(node, drain=False))
    lab.run(2.0)
    lab.cluster.machines[ONE].kill()
    lab.run(30.0)

    answers = lab.why_vm()

    assert "is Paused" in answers["state"].causes[0].message
    assert answers["downtime"].message.startswith("It has been down for 3")
    assert answers["downtime"].causes[0].code == "no-place"


def test_stopped_vm_is_explained_as_off() -> None:
    lab = AskedLab()
    lab.cluster.submit(StopVm(SQL))
    lab.run(5.0)

    assert lab.why_vm()["state"].causes[0].code == "off"
