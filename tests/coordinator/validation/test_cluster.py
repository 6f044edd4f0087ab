"""Validation of an existing cluster: quorum, resources and volumes."""

import pytest

from coordinator.validation.facts import Facts
from coordinator.validation.findings import Verdict
from tests.coordinator.validation.builders import facts, found


def cluster(**fields: object) -> Facts:
    """Return the facts of an existing cluster with these quorum fields."""
    known = facts()
    votes = {"mode": "NodeMajority", "votes": 3, "forced": False, "witness": None, "outlook": ""}
    parts = [{"name": "Virtual Machine sql01", "type": "Virtual Machine", "state": "Online"}]
    group = {"name": "sql01", "state": "Online", "owner": "node1", "reason": "", "resources": parts}
    known.cluster = {
        **{"disks": (), "networks": (), "groups": (group,), "volumes": ()},
        "quorum": {**votes, **fields},
    }
    return known


WITNESS = {"name": "Witness", "counted": True}


@pytest.mark.parametrize(
    ("votes", "verdict", "message"),
    [
        ({}, Verdict.SUCCESS, "suits this cluster"),
        ({"votes": 4}, Verdict.WARNING, "(4), so a split can end in a tie: add a witness"),
        ({"votes": 4, "witness": WITNESS}, Verdict.WARNING, "use node majority"),
        ({"witness": {**WITNESS, "counted": False}}, Verdict.WARNING, "does not count"),
        ({"mode": "DiskOnly", "witness": WITNESS}, Verdict.WARNING, "Only the disk witness"),
        ({"forced": True}, Verdict.FAILED, "without quorum"),
    ],
)
def test_quorum_configuration_verdict_depends_on_votes(
    votes: dict[str, object], verdict: Verdict, message: str
) -> None:
    result = found("Validate Quorum Configuration", cluster(**votes))

    assert result.verdict == verdict
    assert message in result.lines[0].text


def test_a_failed_resource_is_a_warning_with_its_reason() -> None:
    known = cluster()
    assert found("Validate Resource Status", known).verdict is Verdict.SUCCESS
    assert known.cluster is not None
    (group,) = known.cluster["groups"]
    group["resources"][0]["state"], group["reason"] = "Failed", "It ended."

    result = found("Validate Resource Status", known)

    assert result.verdict is Verdict.WARNING
    assert result.lines[0].text == "The resource Virtual Machine sql01 is Failed. It ended."


def test_offline_volume_is_a_warning() -> None:
    known = cluster()
    assert known.cluster is not None
    row = {"name": "Volume1", "state": "offline", "reason": "Its owner cannot mount it."}
    known.cluster["volumes"] = ({**row, "disk": "", "owner": None, "path": ""},)

    assert found("Validate Volume Consistency", known).verdict is Verdict.WARNING


@pytest.mark.parametrize("state", ["direct", "redirected"])
def test_mounted_volume_is_examined(state) -> None:
    known = cluster()
    known.cluster["volumes"] = ({"name": "Volume1", "state": state, "reason": ""},)

    assert found("Validate Volume Consistency", known).verdict is Verdict.SUCCESS
