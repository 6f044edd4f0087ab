"""What administrators' monitoring and repair scripts use beside the cluster cmdlets."""

import uuid

import pytest

from tests.cli.fake_api import FakeApi, serving
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [needs_pwsh, pytest.mark.live]

NODE = {"name": "node1", "state": "Up", "connected": True, "silent_s": 0.0}
GROUPS = "(Get-CimInstance -Namespace root/MSCluster MSCluster_ResourceGroup)"


def group(name, preferred):
    row = {"name": name, "owner": "node1", "state": "Online", "settings": {}}
    return {**row, "preferred_owners": preferred}


def disk(number, node, up):
    paths = [{"node": node, "up": up, "of": 2}]
    return {"id": f"lun{number}", "number": number, "size_bytes": 1 << 20, "paths": paths}


@pytest.fixture(scope="module")
def server():
    with serving(FakeApi()) as api:
        groups = [group("a b", ["node2", "node1"]), group("plain", [])]
        installation = {"node": "node1", "member": True, "failover_clustering": True}
        for request, body in {
            "GET /clusters": [{"name": "C1", "nodes": [{"name": "node1", "state": "Up"}]}],
            "GET /nodes": [NODE],
            "GET /nodes/node1": NODE,
            "GET /installations": [installation],
            "GET /nodes/node1/installation": installation,
            "GET /groups": groups,
            "GET /groups/a b": groups[0],
            "GET /groups/plain": groups[1],
            "PATCH /groups/plain": groups[1],
            "GET /disks": [disk(2, "node1", 1), disk(1, "node1", 2), disk(3, "node2", 2)],
        }.items():
            for prefix in ("", "/clusters/C1"):
                api.respond(request.replace(" ", f" {prefix}", 1), (200, body))
        with PowerShell(api.url, default_node="node1") as session:
            yield api, session


def test_preferred_owners_are_read_and_set_through_cim_methods(server):
    api, ps = server
    rows = ps(f"{GROUPS} | Invoke-CimMethod -MethodName GetPreferredOwners")
    assert [row["NodeNames"] for row in rows] == [["node2", "node1"], None]

    ps(f"Invoke-CimMethod {GROUPS}[1] @{{ NodeNames = 'node1' }} SetPreferredOwners")
    assert api.asked[-1][1] == {"settings": {"PreferredOwners": ["node1"]}}


def test_a_cim_method_that_is_not_modelled_is_an_error(server):
    result = server[1].run(f"{GROUPS}[0] | Invoke-CimMethod -MethodName DestroyGroup")

    assert ([error["code"] for error in result.errors], result.output) == (["invalid-method"], [])


def test_a_node_has_its_luns_and_no_storage_spaces(server):
    rows = server[1]("ImportSystemModules; Get-VirtualDisk; Get-StorageJob; Get-PhysicalDisk")

    assert [(row["Number"], row["HealthStatus"]) for row in rows] == [
        (1, "Healthy"),
        (2, "Warning"),
    ]


@pytest.mark.parametrize("force", ["", "-Force"])
def test_strict_stop_gives_a_guest_five_minutes_and_only_force_excuses_turning_it_off(
    server, force
):
    api, ps = server
    running = {"name": "slow", "guid": str(uuid.uuid4()), "node": "node1", "power_state": "Running"}
    off = {**running, "power_state": "Off", "shutdown_failure": "it still ran"}
    for prefix in ("", "/clusters/C1"):
        api.respond(f"GET {prefix}/vms", (200, [running]))
        api.respond(f"GET {prefix}/vms/slow", (200, running), (200, off))
        api.accept(f"POST {prefix}/vms/slow/shut-down", running)
    ps("$global:slow = Get-VM slow")
    for prefix in ("", "/clusters/C1"):
        api.respond(f"GET {prefix}/vms", (200, [off]))

    result = ps.run(f"$env:HVLAB_STRICT = 1; $slow | Stop-VM {force}; $env:HVLAB_STRICT = $null")

    bodies = [body for request, body in api.asked if request.endswith("/shut-down")]
    assert bodies[-1] == {"timeout_s": 300}
    assert [gap["name"] for gap in result.gaps] == ([] if force else ["Stop-VM"])
