"""Errors advise Python callers in Python and scripts in PowerShell, and that advice is run here.

`tests/coordinator/io/api/test_remedies.py` follows the command line's in a simulation.
"""

import re

import pytest

from hvlab import Lab, Refused
from tests.support.pwsh import needs_pwsh

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: advice
personality: 2022
timing: {delay: 250ms, threshold: 24}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {processor: Xeon Gold 6400}
  node2: {processor: Xeon 5500}
  node3: {processor: Xeon 5500}
san: {networks: [lan], luns: [{name: data, size: 160MiB, use: volume}]}
vms: {"it's": {memory: 2MiB, node: node1}, web: {memory: 2MiB, node: node2}}
"""
VM = "it's"

FOLLOW = """
$ErrorActionPreference = 'Stop'
function Follow([scriptblock] $Request, [int] $Choice = 0) {
    try { $null = & $Request; throw "not refused: $Request" }
    catch { $advice = ($_.Exception.Message -split '\\. Use `', 2)[1]; if (-not $advice) { throw } }
    $remedy = ("``$advice" -split ', or ')[$Choice]
    foreach ($step in [regex]::Matches($remedy, '`(.*?)`')) {
        $step.Groups[1].Value.Split()[0]
        $null = Invoke-Expression $step.Groups[1].Value
    }
    $null = & $Request
}
$web = @{ Name = 'web'; ComputerName = 'node2' }
$move = { 'node3', 'node2' | ForEach-Object { Move-ClusterVirtualMachineRole web -Node $_ } }
"""

# What to do first, the request, which remedy to take, and the cmdlets that it must consist of.
SCRIPTED = [
    ("", "Set-VM @web -ProcessorCount 2", 1, "Stop-VM"),
    ("", "Suspend-VM @web", 0, "Start-VM"),
    ("", "Set-VM @web -ProcessorCount 1", 0, "Resume-VM Stop-VM"),
    ("Start-VM @web; Save-VM @web", "Set-VM @web -ProcessorCount 2", 1, "Remove-VMSavedState"),
    ("Set-VM @web -CheckpointType Disabled", "Checkpoint-VM @web", 0, "Set-VM"),
    (
        "",
        "Reset-VMResourceMetering -VMName web -ComputerName node2",
        0,
        "Enable-VMResourceMetering",
    ),
    ("Start-VM @web; Suspend-ClusterNode node3", "& $move", 0, "Resume-ClusterNode"),
    ("Disable-VMMigration -ComputerName node3", "& $move", 0, "Enable-VMMigration"),
]


@pytest.fixture
async def lab():
    async with Lab(topology=TOPOLOGY) as started:
        yield started


async def refusal(call):
    with pytest.raises(Refused) as refused:
        await call
    return refused.value


async def follow(lab, error, choice=0):
    """Run the Python of one of the error's remedies."""
    remedy = str(error).partition(". Use ")[2].split(", or ")[choice]
    calls = re.findall("`await (.*?)`", remedy)
    assert calls, error
    for call in calls:
        await eval(call, {"lab": lab})


async def test_python_advice_runs_and_a_stranded_vm_is_named_and_refused(lab):
    await lab.run("checkpoint", "create", VM, "good", "--memory")
    await lab.run("vm", "stop", VM)
    await lab.run("drain", "node1")
    await follow(lab, await refusal(lab.migrate(VM)))
    not_applied = await refusal(lab.run("checkpoint", "apply", VM, "good"))
    assert "discard-state" not in str(not_applied)
    await follow(lab, not_applied)
    await lab.run("checkpoint", "apply", VM, "good")
    assert (await lab.vm(VM)).node == "node1"

    assert 'guest="linux"' in str(await refusal(lab.fault("isolate", VM)))
    assert "`Lab(relay=True)`" in str(await refusal(lab.fault("isolate", "node2")))

    (waits, returns) = (await lab.run("power", "off", "node1"))["warnings"]
    assert waits.index("keeps its memory") < waits.index("discard")
    assert "hvlab power on node1" in returns
    for kind, name in (("vm", VM), ("group", VM), ("resource", f"Virtual Machine {VM}")):
        not_started = await refusal(lab.run(kind, "start", name))
        assert not_started.code == "other-processor"
    await follow(lab, not_started)
    await lab.run("vm", "start", VM)


@needs_pwsh
async def test_powershell_advice_runs_and_a_stranded_vm_is_refused(lab):
    steps = [
        f"$null = & {{ {first} }}; (Follow {{ {request} }} {choice}) -join ' '"
        for first, request, choice, _ in SCRIPTED
    ]
    followed = await lab.powershell(FOLLOW + "\n".join(steps))
    assert followed.output == [cmdlets for *_, cmdlets in SCRIPTED]

    stranded = await lab.powershell(
        FOLLOW
        + f"""$null = Stop-ClusterNode node1
        try {{ Start-VM "{VM}" -ComputerName node1 }} catch {{ "$_" -match 'cannot start' }}
        Follow {{ Start-ClusterGroup "{VM}" }}""",
        node="node2",
    )
    assert stranded.output == [True, "Start-ClusterNode"]
