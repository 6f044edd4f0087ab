"""The module against canned answers: its surface, its request counts, and rare failures."""

import pytest

from tests.cli.fake_api import FakeApi, error, serving
from tests.compatibility.interface import documented
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [needs_pwsh, pytest.mark.live]

CLUSTER = {"name": "C1", "guid": "c1", "personality": "2008r2", "nodes": []}
ATTEMPT = {"vm": "vm0", "source": "node1", "target": "node2", "outcome": None, "ended_at": None}


def group(name="vm0", **fields):
    vm = {"name": f"Virtual Machine {name}", "type": "Virtual Machine", "group": name}
    resources = [{**vm, "depends_on": [], "parameters": {"VmId": name}}]
    row = {"name": name, "owner": "node1", "state": "Online", "reason": "", "moving_to": None}
    return {**row, "resources": resources, **fields}


def node(**fields):
    return {"name": "node1", "state": "Paused", "vms": [], "drain_status": "InProgress", **fields}


@pytest.fixture(scope="module")
def server():
    with serving(FakeApi()) as api, PowerShell(api.url, default_node="node1") as session:
        yield api, session


@pytest.fixture
def api(server):
    api = server[0]
    api.answers.clear()
    api.asked.clear()
    api.respond("GET /cluster", (200, CLUSTER))
    api.respond("GET /clusters", (200, [CLUSTER]))
    api.respond("GET /installations", (200, []))
    api.respond("GET /groups/vm0", (200, group()))
    return api


@pytest.fixture
def ps(server, api):
    return server[1]


def writes(api):
    return [(request, body) for request, body in api.asked if not request.startswith("GET")]


def test_manifest_exports_every_cmdlet_and_all_that_were_released(ps):
    exported = set(ps("(Import-Module FailoverClusters -PassThru).ExportedCmdlets.Keys"))
    defined = ps("""
        [Microsoft.FailoverClusters.PowerShell.Cluster].Assembly.GetTypes() |
            % { $_.GetCustomAttributes([Management.Automation.CmdletAttribute], $false) } |
            % { "$($_.VerbName)-$($_.NounName)" }""")

    assert exported == set(defined)
    assert exported >= {name for name in documented("cmdlets") if "-Cluster" in name}


def test_every_cmdlet_has_help_and_every_change_has_what_if(ps):
    lacking = ps("""
        foreach ($cmdlet in Get-Command -Module FailoverClusters -CommandType Cmdlet) {
            if ($cmdlet.ImplementingType.BaseType.Name -eq 'RefusedBody') { continue }
            $help = Get-Help $cmdlet.Name -Full
            if (-not $help.examples.example.code) { "$cmdlet example" }
            $help.parameters.parameter | ? name -notin 'WhatIf', 'Confirm' |
                ? { -not $_.description.Text } | % { "$cmdlet -$($_.name)" }
            $changes = $cmdlet.Verb -notin 'Get', 'Repair'
            if ($changes -and -not $cmdlet.Parameters.WhatIf) { "$cmdlet -WhatIf" }
        }""")

    assert lacking == []


def test_unsupported_cmdlet_takes_any_arguments_and_gives_its_reason(ps):
    (failure,) = ps.run("Add-ClusterFileServerRole -Storage 'Cluster Disk 1' -Name fs").errors

    assert failure["code"] == "not-supported"
    assert "Add-ClusterVirtualMachineRole" in failure["message"]


@pytest.mark.parametrize(
    "pipeline",
    [
        "Get-ClusterGroup | % { $_.OwnerNode.Name }",
        "Get-ClusterGroup | ? { $_.OwnerNode.State -eq 'Paused' } | sort OwnerNode | % State",
        "Get-ClusterGroup | Get-ClusterResource | Get-ClusterParameter VmId | % Value",
        "$groups = Get-ClusterGroup; Start-Sleep -Milliseconds 600; $groups.OwnerNode.Name",
    ],
)
def test_pipeline_over_many_groups_makes_few_requests(api, ps, pipeline):
    groups = [group(f"vm{number}") for number in range(1000)]
    api.respond("GET /groups", (200, groups))
    api.respond("GET /nodes", (200, [node()]))
    api.respond("GET /nodes/node1", (200, node()))
    for row in groups:
        api.respond(f"GET /groups/{row['name']}", (200, row))
        api.respond(f"GET /resources/Virtual Machine {row['name']}", (200, row["resources"][0]))

    assert len(ps(pipeline)) == 1000
    assert len(api.asked) < 40  # one to four, and up to three more for each stall of a busy machine


@pytest.mark.parametrize("pause", ["", "Start-Sleep -Milliseconds 20"])
def test_polling_one_object_sees_it_change(api, ps, pause):
    api.respond("GET /groups/vm0", (200, group(state="Pending")), (200, group(owner="node2")))

    script = (
        f"$g = Get-ClusterGroup vm0; while ($g.State -ne 'Online') {{ {pause} }}; $g.OwnerNode.Name"
    )

    assert ps(script) == ["node2"]


def test_object_of_a_cluster_without_quorum_is_not_silently_stale(api, ps):
    api.respond("GET /groups/vm0", (200, group()), (503, error("no-quorum", "There is no quorum.")))
    api.respond("GET /groups", (503, error("no-quorum", "There is no quorum.")))

    result = ps.run("""
        $g = Get-ClusterGroup vm0; Start-Sleep -Milliseconds 600
        $g.State; ($g | select OwnerNode).OwnerNode -eq $null; $g.OwnerNode""")

    assert result.output == ["Unknown", True]
    assert [failure["code"] for failure in result.errors] == ["no-quorum"]
    assert ["no quorum" in warning for warning in set(result.warnings)] == [True, True]


@pytest.mark.parametrize(
    ("command", "target"),
    [
        ("Suspend-ClusterNode node1 -Drain -Wait 0", None),
        ("Suspend-ClusterNode -Wait 0 node1 -Drain", None),
        ("Suspend-ClusterNode -Name node1 -Drain -Wait 0", None),
        ("Suspend-ClusterNode -Drain -Wait 0", None),
        ("Suspend-ClusterNode node1 -Drain -Wait:0", None),
        ("$how = @{Wait = 0; Drain = $true}; Suspend-ClusterNode node1 @how", None),
        ("Suspend-ClusterNode node1 -Drain -Wait:$false", None),
        ("Get-ClusterNode node1 | Suspend-ClusterNode -Drain -Wait 0", None),
        ("Suspend-ClusterNode node1 node2 -Drain -Wait 0", "node2"),
        ("Suspend-ClusterNode node1 -Wait 0 -Drain -TargetNode node2", "node2"),
        ("Suspend-ClusterNode -Wait 0 -Drain -TargetNode node2", "node2"),
        ("$to = @{TargetNode = 'node2'}; Suspend-ClusterNode -Drain -Wait 0 @to", "node2"),
        ("Suspend-ClusterNode -Wait 0 node1 node2 -Drain", "node2"),
        ("'node1' | Suspend-ClusterNode -Drain -TargetNode node2 -Wait 0", "node2"),
    ],
)
def test_wait_of_a_drain_also_takes_seconds(api, ps, command, target):
    api.respond("POST /nodes/node1/pause", (202, {"wait": True}))
    api.respond("GET /nodes/node1", (200, node()))

    assert ps(f"{command} | % DrainStatus") == ["InProgress"]
    ((_, body),) = writes(api)
    assert (body["drain"], body.get("to")) == (True, target)


@pytest.mark.parametrize(
    ("switch", "default", "status"),
    [("", False, "InProgress"), ("", True, "Completed"), ("-Wait", False, "Completed")],
)
def test_drain_is_awaited_as_the_personality_or_the_switch_says(api, ps, switch, default, status):
    api.respond("POST /nodes/node1/pause", (202, {"wait": default}))
    api.respond("GET /nodes/node1", *[(200, node())] * 3, (200, node(drain_status="Completed")))

    assert ps(f"(Suspend-ClusterNode node1 -Drain {switch}).DrainStatus") == [status]


def test_failed_migration_is_an_error_with_its_reason_and_windows_code(api, ps):
    failed = {"outcome": "failed", "ended_at": 1, "reason": "no network", "hresult": "0x800713AB"}
    api.respond("POST /vms/vm0/migrate", (202, {"attempt": 7}))
    api.respond("GET /attempts/7", (200, ATTEMPT), (200, {**ATTEMPT, **failed}))

    output = ps("""
        try { Move-ClusterVirtualMachineRole vm0 node2 -ErrorAction Stop }
        catch [Microsoft.FailoverClusters.PowerShell.ClusterCmdletException] {
            '{0:X}' -f $_.Exception.ErrorCode; "$_" }""")

    assert output[0] == "800713AB"
    assert "no network" in output[1]


def test_migration_reports_progress(api, ps):
    copying = {**ATTEMPT, "state": "Copying", "live": {"fraction": 0.45}}
    api.respond("POST /vms/vm0/migrate", (202, {"attempt": 7}))
    api.respond(
        "GET /attempts/7", (200, copying), (200, {**ATTEMPT, "outcome": "completed", "ended_at": 1})
    )

    percents = ps("""
        $shell = [powershell]::Create().AddScript('Move-ClusterVirtualMachineRole vm0')
        $null = $shell.Invoke()
        $shell.Streams.Progress | ? Activity -like 'vm0 *' | ? RecordType -eq Processing |
            % PercentComplete
        $shell.Dispose()""")

    assert percents == [45, 100]


@pytest.mark.parametrize(
    ("command", "after", "text"),
    [
        ("Start-ClusterGroup vm0", group(state="Failed", reason="no memory"), "no memory"),
        ("Move-ClusterGroup vm0 node2", group(owner="node3"), "on node3 instead of node2"),
        (
            "Move-ClusterGroup vm0 node2",
            group(state="Offline", moving_to="node2", reason="no memory"),
            "no memory",
        ),
    ],
)
def test_group_that_ends_in_an_unexpected_state_is_an_error(api, ps, command, after, text):
    api.respond("POST /groups/vm0/start", (202, {}))
    api.respond("POST /groups/vm0/move", (202, {"node": "node2"}))
    api.respond("GET /groups/vm0", (200, group()), (200, after))

    result = ps.run(command)

    assert result.output == []
    assert text in result.errors[0]["message"]


def test_start_waits_for_a_volume_that_is_being_mounted(api, ps):
    api.respond("POST /groups/vm0/start", (409, error("volume-offline", "Not yet.")), (202, {}))

    assert ps("(Start-ClusterGroup vm0).State") == ["Online"]
    assert len(writes(api)) == 2


def test_wait_outlasts_a_loss_of_quorum(api, ps):
    api.respond("POST /groups/vm0/start", (202, {}))
    outage = (503, error("no-quorum", "There is no quorum."))
    api.respond("GET /groups/vm0", (200, group(state="Offline")), outage, (200, group()))

    assert ps("(Start-ClusterGroup vm0).State") == ["Online"]


def test_disk_that_does_not_become_a_volume_says_why(api, ps):
    disk = {"name": "Cluster Disk 1", "id": "6001", "reason": "it is not blank"}
    api.respond("GET /disks/Cluster Disk 1", (200, disk))
    api.respond("POST /volumes", (201, {}))
    api.respond("GET /volumes", (200, []))

    (failure,) = ps.run("Add-ClusterSharedVolume 'Cluster Disk 1'").errors

    assert "it is not blank" in failure["message"]


def test_nodes_that_failed_validation_need_force(api, ps):
    refusal = (409, error("validation-failed", "Their last validation failed."))
    api.respond("POST /clusters", refusal, (201, {}))
    api.respond("GET /clusters/C1/cluster", (200, CLUSTER))

    refused = ps.run("New-Cluster C1 -Node node1")
    (failure,) = refused.errors
    assert ps("(New-Cluster C1 -Node node1 -Force).Name") == ["C1"]

    assert [gap["name"] for gap in refused.gaps] == ["New-Cluster"]
    assert "validation failed" in failure["message"]
    assert "-Force" in failure["message"]
    assert [body["force"] for _, body in writes(api)] == [False, True]


def test_node_starts_normally_if_quorum_returns_while_it_is_forced(api, ps):
    api.respond("GET /quorum", (200, {"has_quorum": False}))
    api.respond("GET /nodes/node1", (200, node(state="Up", incarnation="node1-1")))
    api.respond("POST /quorum/force", (409, error("quorum-present", "It has quorum.")))
    api.respond("POST /nodes/node1/start", (202, {}))

    assert ps("(Start-ClusterNode node1 -FixQuorum).Name") == ["node1"]


def test_dependency_report_escapes_names(api, ps, tmp_path):
    row = {"type": "Physical Disk", "state": "Online", "group": "<g>"}
    rows = [
        {**row, "name": "Disk", "depends_on": []},
        {**row, "name": "<VM>", "depends_on": ["Disk"]},
    ]
    api.respond("GET /resources", (200, rows))

    ps(f"Push-Location '{tmp_path}'; Get-ClusterResourceDependencyReport; Pop-Location")

    page = (tmp_path / "Dependency Report.htm").read_text()
    assert page.index("<h2>&lt;g&gt;") < page.index("&lt;VM&gt;") < page.index(">Disk<")
