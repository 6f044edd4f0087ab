"""Live migration from the shell."""

from typing import Any

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.fake_api import FakeApi
from tests.cli.powershell.scripting import asked, ps

ATTEMPT: dict[str, Any] = {
    **{"attempt": 7, "vm": "sql01", "source": "node1", "target": "node2", "reason": ""},
    "outcome": None,
}
COMPLETED = {**ATTEMPT, "outcome": "completed", "ended_at": 5.0}


def test_both_lines_of_the_guide_run_as_printed(cluster: FakeApi) -> None:
    cluster.say("PATCH /cluster/properties", (200, []))
    cluster.say("POST /vms/sql01/migrate", (202, {"attempt": 7}))
    cluster.say("GET /attempts/7", (200, ATTEMPT), (200, COMPLETED))

    enabled = ps(cluster, 'Get-Cluster | %{$_.EnableSharedVolumes="Enabled"}')
    moved = ps(
        cluster, "Get-Cluster “C1” | Move-ClusterVirtualMachineRole -Name “sql01” -Node “node2”"
    )

    assert (enabled.code, moved.code, "sql01" in moved.out) == (EXIT_OK, EXIT_OK, True)
    assert asked(cluster) == [
        ("PATCH /cluster/properties", {"EnableSharedVolumes": "Enabled"}),
        ("POST /vms/sql01/migrate", {"to": "node2"}),
    ]


def test_the_vms_of_a_pipeline_move_one_after_the_other(cluster: FakeApi) -> None:
    for name in ("sql01", "web01"):
        cluster.say(f"POST /vms/{name}/migrate", (202, {"attempt": 7}))
        cluster.say(f"GET /groups/{name}", cluster.answers["GET /groups/sql01"][0])
    cluster.say("GET /attempts/7", (200, COMPLETED))

    ps(cluster, "Get-ClusterGroup | Move-ClusterVirtualMachineRole -Node node2")

    migrations = [word for word, _ in cluster.asked if "migrate" in word or "attempts" in word]
    assert migrations == [
        *("POST /vms/sql01/migrate", "GET /attempts/7"),
        *("POST /vms/web01/migrate", "GET /attempts/7"),
    ]


def test_a_migration_that_fails_is_an_error_with_its_reason(cluster: FakeApi) -> None:
    cluster.say("POST /vms/sql01/migrate", (202, {"attempt": 7}))
    ended = {**COMPLETED, "outcome": "failed", "reason": "node2 was lost"}
    cluster.say("GET /attempts/7", (200, ended))

    said = ps(cluster, "Move-ClusterVirtualMachineRole sql01 node2")

    assert said.code == EXIT_FAILED
    assert "sql01 stays on node1: node2 was lost" in said.err


def test_a_migration_is_cancelled_if_there_is_one(cluster: FakeApi) -> None:
    cluster.say("GET /attempts", (200, [ATTEMPT]), (200, [COMPLETED]))
    cluster.say("POST /attempts/7/cancel", (202, ATTEMPT))

    assert ps(cluster, "Move-ClusterVirtualMachineRole sql01 -Cancel").code == EXIT_OK
    assert "sql01 is in no mig" in ps(cluster, "Move-ClusterVirtualMachineRole sql01 -Cancel").err
