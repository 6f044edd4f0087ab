"""Armed faults and the call log on a real lab, through the public package and its plugin."""

import asyncio
import contextlib
import os
import re
import subprocess
import sys

import pytest

from cli.errors import CliError
from hvlab import Refused
from lab.common.polling import until
from lab.faults.armed import armed
from lab.faults.triggers import Trigger, on_trigger
from lab.process.home import Home
from protocol.event_ids import EventId
from tests.support.pwsh import needs_pwsh
from tests.windows.live.winrm_clients import POWER_COMMANDS, assert_shadowed, pywinrm, winrm_lab

pytestmark = needs_pwsh

WITHIN_S = 120
TOPOLOGY = """
name: armed
timing: {delay: 1000ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {luns: [{name: data, size: 1GiB, use: volume}, {name: more, size: 1GiB, use: volume}]}
vms: {sql01: {memory: 64MiB, node: node1}, web01: {memory: 16MiB, node: node3}}
"""
CALLS = """$ErrorActionPreference = 'Stop'; function Code { '{0:X}' -f $_.Exception.HResult }
'node1', 'node2' | % { try { $null = Suspend-ClusterNode $_ } catch { Code } }
try { Resume-ClusterNode node1 } catch { Code; $_.Exception.GetType().Name }
Get-ClusterGroup sql01 | % { $_.FailoverThreshold = 7 }
Get-VM sql01 -ComputerName node1 | Set-VM -Notes hello
"""
SECRETS = """
$secure = ConvertTo-SecureString hunter2 -AsPlainText -Force
Get-VM -Credential ([pscredential]::new('me', $secure))
Set-ClusterQuorum -CloudWitness -AccountName a -AccessKey hunter2 -Cluster nowhere
Get-ClusterResource 'Cluster Name' | Set-ClusterParameter PrimaryToken hunter2
Get-ClusterResource 'Cluster Name' | Set-ClusterParameter -Multiple @{ Password = 'hunter2' }
"""
JOBS = r"""
$vm = New-VM filed -MemoryStartupBytes 32MB -Path C:\ClusterStorage\Volume1 `
    -NewVHDPath C:\ClusterStorage\Volume1\filed.vhd -NewVHDSizeBytes 8MB
function Jobs {
    (Export-VM $vm -Path C:\Exports -AsJob | Wait-Job).State.ToString()
    (Checkpoint-VM $vm -AsJob | Wait-Job).State.ToString()
    (Move-VMStorage $vm C:\ClusterStorage\Volume2 -AsJob | Wait-Job).State.ToString()
}
$ErrorActionPreference = 'Stop'
"$(Jobs)"
Start-VM $vm
"$(Jobs)"
Stop-VM $vm -TurnOff -Force
"$(Test-Path C:\Exports\filed) $(@(Get-VMSnapshot $vm).Count) $(($vm | Get-VMHardDiskDrive).Path)"
Remove-VM $vm -Force
try { Remove-Item C:\ClusterStorage\Volume1\filed.vhd } catch { '{0:X}' -f $_.Exception.HResult }
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("armed")
    with winrm_lab(folder, topology=TOPOLOGY, accept_gaps=["Set-ClusterQuorum"]) as lab:
        yield lab


async def test_failed_call_has_no_effect_and_a_lost_reply_has(lab, tmp_path):
    script = tmp_path / "calls.ps1"
    script.write_text(CALLS)
    faults = await asyncio.gather(
        lab.arm("call-fails", at="Suspend-ClusterNode", nth=2),
        lab.arm("reply-lost", at="Resume-ClusterNode", line=3),
    )

    result = await lab.powershell(script, within_s=300)

    await asyncio.gather(*(fault.heal() for fault in faults))
    assert result.output == ["800706BA", "800706BE", "ClusterCmdletException"]
    assert {node.state for node in (await lab.state()).nodes.values()} == {"Up"}
    calls = [call for call in await lab.calls() if call.script == str(script)]
    assert [(call.line, call.cmdlet, call.result, call.changes, call.fault) for call in calls] == [
        (2, "Suspend-ClusterNode", "ok", True, ""),
        (2, "Suspend-ClusterNode", "failed", False, "call-fails"),
        (3, "Resume-ClusterNode", "failed", True, "reply-lost"),
        (4, "Get-ClusterGroup", "ok", False, ""),
        (4, ".FailoverThreshold", "ok", True, ""),
        (5, "Get-VM", "ok", False, ""),
        (5, "Set-VM", "ok", True, ""),
    ]
    assert calls[-1].arguments == {"Notes": "hello", "VM": ["sql01"]}
    assert (await lab.run("calls", changes=True))["calls"][-1]["cmdlet"] == "Set-VM"


async def test_jobs_fail_after_their_start_and_no_injected_error_is_a_gap(lab, tmp_path):
    script = tmp_path / "jobs.ps1"
    script.write_text(JOBS)
    faults = await asyncio.gather(lab.arm("job-fails"), lab.arm("call-fails", at="Remove-Item"))

    result = await lab.powershell(script, within_s=300)

    await asyncio.gather(*(fault.heal() for fault in faults))
    of_stopped_vm, of_running_vm, what_is_left, removal = result.output
    assert of_stopped_vm == "Failed Failed Failed"
    assert of_running_vm == "Failed Failed Failed"
    assert what_is_left == r"False 0 C:\ClusterStorage\Volume1\filed.vhd"
    assert removal == "800706BA"
    assert [gap for gap in result.gaps if gap.is_ours] == []
    assert any("I/O device error" in event.text for event in await lab.events())


async def test_calls_over_winrm_meet_faults_and_are_logged_without_secrets(lab):
    fault = await lab.arm("call-fails", at="Get-VM", error="access-denied")

    with pywinrm(lab.endpoint("node2")) as session:
        session.run_ps(SECRETS)

    await fault.heal()
    call = (await lab.calls("Get-VM"))[-1]
    assert (call.node, call.error_code) == ("node2", "access-denied")
    assert sum("***" in str(call) for call in await lab.calls()) == 4
    assert "hunter2" not in (lab.logs / "calls.jsonl").read_text()


async def test_migration_stops_once_at_each_step(lab):
    steps = ["S3", "S4", "S5", "S7", "S8", "S9", "S10", "S11", "S12", "S13"]
    record, hits = Home.from_env(os.environ).lab(lab.name), []

    async def note(hit):
        hits.append((hit["point"], hit["source"], hit["target"]))

    async with contextlib.AsyncExitStack() as stack:
        for step in steps:
            await stack.enter_async_context(on_trigger(record, Trigger(step, times=9), note))
        assert (await lab.migrate("web01", to="node2")).outcome == "completed"

    assert sorted(hits) == sorted((step, "node3", "node2") for step in steps)


@pytest.mark.parametrize(
    ("kind", "step", "hresult"),
    [
        ("migration-fails", "S5", "0x80072746"),
        ("migration-fails", "S7", "0x80072746"),
        ("migration-fails", "S9", "0x80072746"),
        ("cancel", "S11", "0x800704C7"),
    ],
)
async def test_vm_runs_on_at_its_source_after_a_fault_at_a_step(lab, kind, step, hresult):
    await lab.arm(kind, at=step)

    migration = await lab.migrate("sql01", to="node2")

    await lab.heal(kind)
    assert (await lab._api.get(f"/attempts/{migration.attempt}"))["hresult"] == hresult
    vm = await lab.vm("sql01")
    assert (vm.node, vm.state) == ("node1", "Online")


async def test_crawling_migration_is_cancelled_beside_the_command_that_waits_for_it(lab):
    await lab.fault("migration-crawls", "sql01")
    for cancel in (lab.cancel_migration, lambda vm: lab.run("migrate", vm, cancel=True)):
        marker = await lab.arm("migration-crawls", at="S5")
        waiting = asyncio.create_task(lab.run("migrate", "sql01", to="node2"))
        await marker.fired(WITHIN_S)
        assert (await lab.state()).migrations["sql01"].target == "node2"

        await cancel("SQL01")

        with pytest.raises(Refused, match="cancelled"):
            await waiting
        with pytest.raises(Refused) as refusal:
            await cancel("sql01")
        assert refusal.value.code == "not-migrating"
        await marker.heal()
    await lab.heal("migration-crawls", "sql01")


async def test_odd_arguments_leave_the_lab_running(lab, tmp_path):
    await lab.run("cluster", "backup", tmp_path / "cluster.bak")
    with pytest.raises(TypeError, match="None"):
        await lab.run("drain", None)
    with pytest.raises(ValueError, match="line breaks"):
        await lab.run("drain", "a\nb")
    with pytest.raises(Refused, match="node1"):
        await lab.arm("kill", "nod1", at="S5")

    assert (tmp_path / "cluster.bak").exists()
    assert list((await lab.state()).volumes) == ["Volume1", "Volume2"]


async def test_restarted_node_stays_down_until_healed_and_starts_its_service_after_it_boots(lab):
    assert_shadowed((await lab.powershell(POWER_COMMANDS)).output)
    record = Home.from_env(os.environ).lab(lab.name)

    async with armed(record, "stays-down", "node3") as fault:

        async def is_held():
            with contextlib.suppress(CliError):
                return await fault.verify()

        restart = "$env:HVLAB_STRICT = 1; Restart-Computer node3 -Force -Wait -Timeout 1"
        result = await lab.powershell(restart, check=False)
        await until("node3 did not try to boot", is_held, WITHIN_S)
        assert not (await lab.run("power", "show", "node3"))["on"]

    await lab.expect(lambda now: now.nodes["node3"].state == "Up", WITHIN_S)
    (call,) = await lab.calls("Restart-Computer")
    assert (call.nodes, call.result) == (("node3",), "failed")
    assert (result.errors[0].code, result.errors[0].line) == (call.error_code, 1)
    booted_at = (await lab.run("power", "show", "node3"))["started_at"]
    starts = await lab.events(id=int(EventId.NODE_STARTED))
    assert starts[-1].at > booted_at


FAILING_TESTS = """
import asyncio, pathlib, pytest

pytestmark = pytest.mark.hvlab(nodes=1)

async def test_unfired(lab):
    await lab.arm("call-fails", at="Move-VM")

async def test_throws(cluster):
    await cluster.powershell(pathlib.Path("fails.ps1"))

async def test_hangs(lab):
    script = asyncio.create_task(lab.powershell('"hang-$(6*7)"; Get-Cluster; Start-Sleep 600'))
    while not await lab.calls() and not script.done():
        await lab.state()
    script.cancel()
    await asyncio.wait([script])
    await lab.run("drain", "nowhere")
"""


def test_failed_tests_show_script_line_calls_and_events_without_our_frames(tmp_path):
    (tmp_path / "test_it.py").write_text(FAILING_TESTS)
    (tmp_path / "fails.ps1").write_text(
        'Write-Host host-1; Write-Warning warning-2\n(Get-ClusterNode).Name\nthrow "gave up"'
    )

    report = subprocess.run(
        [sys.executable, "-m", "pytest", "--asyncio-mode=auto", "--basetemp", tmp_path / "saved"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    ).stdout

    assert "3 failed in" in report
    assert "Inconclusive: call-fails at call 1 of Move-VM never fired" in report
    assert "host-1\nWARNING: warning-2\nnode1\ngave up" in report
    for text in ("fails.ps1, line 3", "fails.ps1:2  Get-ClusterNode", "hang-42", " info "):
        assert text in report
    assert set(re.findall(r"^(\S+\.py):\d+", report, re.MULTILINE)) == {"test_it.py"}
    assert Home(tmp_path / "home").labs() == ()
