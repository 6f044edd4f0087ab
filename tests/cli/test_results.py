"""Exit code 0 means that the requested state holds; lost or discarded memory is reported."""

import pytest

from cli import waiting
from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from tests.cli.fake_api import error
from tests.cli.invocation import call
from tests.support.cli.commands_groups import group
from tests.support.cli.commands_nodes import node
from tests.support.cli.commands_storage import DISK, VOLUME
from tests.support.pwsh import needs_pwsh

VM = {"name": "sql01", "node": "node1", "reason": "", "saved": False}
OFF, ON = {"state": "Offline", "wish": "off"}, {"state": "Online", "wish": "on"}
RESOURCE = {"name": "R", "group": "sql01", "reason": ""}
CLUSTER = {"name": "C1", "nodes": [], "has_quorum": True}
LOST = "sql01 and its memory were lost with node1."


def log(api, *fates):
    """End the log at event 7 before the command, then add one event per memory outcome."""
    events = [{"index": 8, "vm": vm, "memory": outcome, "text": LOST} for vm, outcome in fates]
    api.respond("GET /log", (200, [{"index": 7}]), (200, events))


def operation(api, route, *rows, answer=None):
    """Accept a POST to `route`, then report its subject as each of `rows` in turn."""
    if route.startswith("/nodes/"):
        answer = {"node": rows[0]["name"]}
    elif route.startswith("/groups/") and route.endswith("/move"):
        answer = {**rows[0], "node": rows[-1]["owner"]}
    elif route == "/cluster/stop":
        api.respond("GET /vms", (200, []))
    api.accept(f"POST {route}", answer or rows[0])
    api.respond(f"GET {route.rpartition('/')[0]}", *((200, row) for row in rows))


STOPS = [
    ("vm stop sql01", "/vms/sql01/stop", {**VM, **OFF}),
    ("group stop sql01", "/groups/sql01/stop", group(**OFF)),
    ("resource stop R", "/resources/R/stop", {**RESOURCE, **OFF}),
    ("node stop node1", "/nodes/node1/stop", node(state="Down", stopped=True)),
    ("cluster stop", "/cluster/stop", {**CLUSTER, "state": "Stopped"}),
    ("group move sql01", "/groups/sql01/move", group(**ON, owner="node1", moving_to=None)),
]


@pytest.mark.parametrize(("args", "route", "row"), STOPS)
def test_lost_memory_fails_an_operation_that_reached_its_state(api, args, route, row):
    operation(api, route, row)
    log(api, ("sql01", "lost"), ("sql01", "discarded"))

    result = call(api.url, *args.split(), "--json")

    assert (result.code, result.data["error"]["code"]) == (EXIT_FAILED, "memory-lost")
    assert result.data["memory_given_up"] == [{"vm": "sql01", "memory": "lost", "reason": LOST}]
    assert api.bodies("GET /log")[-1]["after"] == "7"


@pytest.mark.parametrize(("args", "route", "row"), STOPS)
def test_discarded_memory_is_named_and_is_no_failure(api, args, route, row):
    operation(api, route, row)
    log(api, ("sql01", "discarded"))

    result = call(api.url, *args.split())

    assert result.code == EXIT_OK
    assert "memory of sql01 was discarded" in result.out


def test_interrupted_save_fails_and_gives_the_cause(api):
    operation(api, "/vms/sql01/save", {**VM, **OFF})
    log(api, ("sql01", "lost"))

    result = call(api.url, "vm", "save", "sql01")

    assert result.code == EXIT_FAILED
    assert LOST in result.err


def test_stop_of_a_saved_vm_says_that_the_saved_state_is_kept(api):
    api.respond("POST /vms/sql01/stop", (409, error("vm-off", "It is off.")))
    api.respond("GET /vms/sql01", (200, {**VM, **OFF, "saved": True}))

    result = call(api.url, "vm", "stop", "sql01")

    assert result.code == EXIT_OK
    assert "discard-state sql01" in result.out


def test_maintenance_waits_for_the_vms_of_the_volume_and_names_only_those(api):
    in_maintenance = {**VOLUME, "nodes": [{"node": "node2", "access": "maintenance", "reason": ""}]}
    api.respond("POST /volumes/Volume1/maintenance", (200, in_maintenance))
    api.respond("GET /vms/sql01", (200, {**VM, "state": "OfflinePending"}), (200, {**VM, **OFF}))
    log(api, ("sql01", "discarded"), ("other", "lost"))

    result = call(api.url, "csv", "maintenance", "Volume1", "on", "--json")

    assert (result.code, [row["vm"] for row in result.data["memory_given_up"]]) == (
        EXIT_OK,
        ["sql01"],
    )
    assert len(api.bodies("GET /vms/sql01")) == 2


@pytest.mark.parametrize(
    ("args", "route", "row"),
    [
        ("vm start sql01", "/vms/sql01/start", {**VM, **OFF}),
        ("vm stop sql01", "/vms/sql01/stop", {**VM, **ON}),
        ("group start sql01", "/groups/sql01/start", group(**OFF)),
        ("group stop sql01", "/groups/sql01/stop", group(**ON)),
        ("group stop Core", "/groups/Core/stop", group(state="Online", core=True)),
        ("resource start R", "/resources/R/start", {**RESOURCE, **OFF}),
        ("resource stop R", "/resources/R/stop", {**RESOURCE, **ON}),
        ("node stop node1", "/nodes/node1/stop", node()),
        ("node start node1", "/nodes/node1/start", node(state="Paused", stopped=True)),
        ("cluster stop", "/cluster/stop", {**CLUSTER, "state": "Running"}),
        ("cluster start", "/cluster/start", {**CLUSTER, "state": "Stopping"}),
        (
            "resume node1 --failback immediate",
            "/nodes/node1/resume",
            node(paused=True, failback_status="NotInitiated"),
        ),
    ],
)
def test_operation_fails_at_once_when_a_concurrent_request_reverses_it(api, args, route, row):
    operation(api, route, row)

    result = call(api.url, *args.split(), "--json")

    assert (result.code, result.data["error"]["code"]) == (EXIT_FAILED, "superseded")


def test_move_of_an_online_group_fails_if_it_arrives_offline(api):
    arrived = group(**OFF, owner="node2", moving_to=None)
    operation(api, "/groups/sql01/move", group(**ON), arrived)

    assert call(api.url, "group", "move", "sql01", "--json").data["error"]["code"] == "superseded"


def test_node_stop_waits_until_the_vms_of_a_dead_node_have_failed_over(api):
    down = node(state="Down", stopped=True)
    operation(api, "/nodes/node1/stop", {**down, "running_vms": ["sql01"]}, down)

    assert call(api.url, "node", "stop", "node1").code == EXIT_OK
    assert len(api.bodies("GET /nodes/node1")) == 2


def test_volume_move_without_a_target_fails_if_the_chosen_node_does_not_get_it(api):
    operation(api, "/volumes/Volume1/move", {**VOLUME, "moving_to": "node2"}, VOLUME)

    result = call(api.url, "csv", "move", "Volume1")

    assert result.code == EXIT_FAILED
    assert "node1 instead of node2" in result.err


def test_disk_remove_waits_until_the_disk_has_left_the_cluster(api):
    api.respond("DELETE /disks/6001", (202, {}))
    api.respond("GET /disks/6001", (200, DISK), (404, error("unknown-disk", "No such disk.")))

    assert call(api.url, "disk", "remove", "6001").code == EXIT_OK
    assert len(api.bodies("GET /disks/6001")) == 2


@pytest.mark.parametrize(
    ("status", "left"), [("Failed", ["sql01"]), ("Failed", []), ("NotInitiated", [])]
)
def test_drain_fails_unless_the_cluster_calls_it_completed(api, status, left):
    api.respond("POST /nodes/node1/pause", (202, {}))
    api.respond("GET /attempts", (200, []))
    api.respond("GET /nodes", (200, [node(drain_status=status, drain_reason="It was stopped.")]))
    api.respond("GET /vms", (200, [{**VM, **ON}]), (200, [{**VM, **OFF} for _ in left]))

    result = call(api.url, "drain", "node1", "--force", "--json")

    assert (result.code, result.data["error"]["code"]) == (EXIT_FAILED, "drain-failed")
    assert result.data["left"] == left


def test_storage_move_does_not_report_the_result_of_a_later_one(api):
    later = {"move": 2, "state": "Closed", "outcome": "completed", "to": "Volume3", "seconds": 1}
    operation(api, "/vms/sql01/move-storage", {"storage_move": later}, answer={"move": 1})

    assert call(api.url, "vm", "move-storage", "sql01", "--to", "V").code == EXIT_INCONCLUSIVE


def test_wait_outlasts_an_outage_and_is_inconclusive_if_that_goes_on(api, monkeypatch):
    outage = (503, error("no-quorum", "There is no leader."))
    api.respond("POST /vms/sql01/start", (202, VM))
    api.respond("GET /vms/sql01", outage, (200, {**VM, **ON}), outage)
    assert call(api.url, "vm", "start", "sql01").code == EXIT_OK

    monkeypatch.setattr(waiting, "OUTAGE_TIMEOUT_S", 0.0)
    assert call(api.url, "vm", "start", "sql01").code == EXIT_INCONCLUSIVE


def test_migration_fails_if_the_guest_is_lost_after_the_commit(api):
    record = {"attempt": 1, "vm": "sql01", "outcome": "completed", "memory_lost": "Source died."}
    api.respond("POST /vms/sql01/migrate", (202, {"attempt": 1}))
    api.respond("GET /attempts/1", (200, record))

    result = call(api.url, "migrate", "sql01", "--json")

    assert (result.code, result.data["error"]["code"]) == (EXIT_FAILED, "memory-lost")


@needs_pwsh
def test_cmdlets_fail_for_lost_memory_and_superseded_requests(api):
    stopped = node(state="Down", stopped=True)
    api.respond("GET /nodes", (200, [stopped]))
    api.respond("GET /groups", (200, [group(**ON)]))
    operation(api, "/nodes/node1/stop", stopped)
    operation(api, "/groups/sql01/stop", group(**ON))
    api.respond("GET /cluster", (200, {**CLUSTER, "state": "Running"}))
    lost = {"index": 8, "vm": "sql01", "node": "node1", "memory": "lost", "text": LOST}
    api.respond("GET /log", (200, []), (200, [lost]), (200, []))
    script = """
        $ErrorActionPreference = 'Stop'
        { Stop-ClusterNode node1 }, { Stop-ClusterGroup sql01 } | ForEach-Object {
            try { $null = & $_ } catch { "$($_.Exception.Code): $_" }
        }"""

    lines = call(api.url, "shell", "-Command", script).out.splitlines()

    assert [line.partition(":")[0] for line in lines] == ["memory-lost", "superseded"]
    assert LOST in lines[0]
