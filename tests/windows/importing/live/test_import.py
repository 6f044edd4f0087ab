"""Collect a lab, import it, start the result, and collect that."""

import json
import re

import pytest

from lab.topology.topology import parse_topology
from tests.live.cli import Cli
from tests.support.pwsh import needs_pwsh
from windows.importing.collected import collector_script

pytestmark = needs_pwsh

TOPOLOGY = r"""
name: Contoso
personality: 2022
properties: {ResiliencyDefaultPeriod: 30, LowerQuorumPriorityNodeID: 2, MoveTypeThreshold: 2000,
  MaximumParallelMigrations: 3, ClusterEnforcedAntiAffinity: 1, AutoBalancerMode: 0,
  DrainOnShutdown: 0, QuarantineThreshold: 5, MinimumPreemptorPriority: 2000, Description: hunter2}
quorum: {mode: NodeAndFileShareMajority, witness: {cloud: contosowitness}}
networks:
  lan: {subnet: 172.20.0.0/24, gateway: true, display_name: Contoso Büro}
  fast: {subnet: 172.20.1.0/24}
migration_networks: {order: [fast], exclude: [lan]}
nodes:
  ContosoB: {memory: 256GiB, switches: [Contoso LAN, lab], switch_types: {lab: Private},
    processor: Xeon 5600, migration_networks: 172.20.1.7/32=5, migration_performance: TCPIP}
  ContosoA: {memory: 128GiB, switches: [Contoso LAN], weight: 0, personality: 2025}
san:
  luns:
    - {name: one, size: 4TiB, use: volume, folder: Contoso_SQL}
    - {name: two, size: 300MiB, use: volume}
isos: {'C:\Contoso\setup.iso': [ContosoB]}
vms:
  Contoso SQL:
    memory: 64GiB
    fill: zero
    node: ContosoB
    notes: hunter2
    version: "9.0"
    generation: 2
    volume: Contoso_SQL
    disks: [{size: 127GiB}, {size: 1GiB, kind: dynamic, volume: Volume1}]
    adapters: [{switch: Contoso LAN, vlan_id: 20}, {switch: lab, protected_network: false}]
    iso: 'C:\Contoso\setup.iso'
    group: {Priority: 3000, PreferredOwners: [ContosoB, ContosoA], AutoFailbackType: 1,
      AntiAffinityClassNames: [Contoso], ResiliencyPeriod: 0, PersistentState: 0}
    resource: {PossibleOwners: [ContosoB], DefaultMoveType: 1, OfflineAction: 2}
    configuration: {RestartThreshold: 3}
  Contoso Süd: {memory: 4GiB, node: ContosoA, memory_in_use: 2MiB, dynamic_memory: true,
    memory_demand: 1GiB, memory_buffer: 50, compatible: true, critical_error_action: None}
  contoso.off: {memory: 8GiB, fill: zero, start: false}
  contoso-alone: {memory: 1GiB, fill: zero, ha: false}
  contoso-local: {memory: 1GiB, fill: zero, ha: false, local: true,
    disks: [{size: 20GiB, kind: dynamic}]}
affinity_rules:
  Contoso apart: {type: DifferentNode, groups: [Contoso SQL, Contoso Süd], soft: true}
group_sets:
  Contoso first: {groups: [Contoso SQL], startup_setting: Online, startup_count: 1}
  Contoso next: {groups: [contoso.off], providers: [Contoso first], startup_delay: 5}
"""

# Prints the operators that Windows PowerShell 5.1 lacks, and the commands that the script calls.
INSPECT = """
$tokens = $null
$tree = [Management.Automation.Language.Parser]::ParseFile('%s', [ref] $tokens, [ref] $null)
$tokens.Kind -match '^(Question.*|AndAnd|OrOr)$'
$all = $tree.FindAll({ $true }, $true)
$own = ($all | Where-Object { $_.GetType().Name -eq 'FunctionDefinitionAst' }).Name
$all | Where-Object { $_.GetType().Name -eq 'CommandAst' } |
    ForEach-Object { $_.GetCommandName() } | Where-Object { $_ -and $_ -notin $own }
"""


@pytest.fixture
def cli(tmp_path):
    cli = Cli(tmp_path, TOPOLOGY)
    (tmp_path / "collect.ps1").write_text(collector_script())
    yield cli
    cli.run("down", "--yes")


def collect(cli, name, *options, code=0):
    """Run the collector, and return its file and what that says, apart from the date."""
    script, file = (cli.topology.with_name(file_name) for file_name in ("collect.ps1", name))
    ended, output, _ = cli.run(
        "shell",
        "--json",
        "--accept-gap=Get-IscsiConnection",
        "-File",
        str(script),
        "--",
        "-Path",
        str(file),
        *options,
    )
    report = json.loads(output)
    assert (ended, bool(report["errors"] or report.get("warnings"))) == (code, bool(code)), report
    # The collector asks whether a node has this command, and does without it.
    assert [gap["name"] for gap in report["gaps"]] == ["Get-IscsiConnection"]
    return str(file), re.sub(r'"CollectedOn": "[-\d]+"', '"CollectedOn": null', file.read_text())


def test_read_only_collector_gives_the_same_json_for_a_lab_and_its_import(cli):
    cli.data("up", str(cli.topology), apart=True)
    file, first = collect(cli, "first.json")
    hidden_file, hidden = collect(cli, "hidden.json", "-Anonymize")
    cli.data("down", "--yes", apart=True)

    result = cli.data("topology", "import", file, "--output", str(cli.topology), "--force")
    cli.data("up", str(cli.topology), apart=True)

    assert collect(cli, "second.json")[1] == first
    assert [difference["subjects"] for difference in result["differences"]] == [["SAN"]]
    data = json.loads(first)
    sql = next(vm for vm in data["VMs"] if vm["Name"] == "Contoso SQL")
    assert (sql["Resource"]["DefaultMoveType"], sql["Group"]["ResiliencyPeriod"]) == (1, 0)
    assert (sql["Settings"]["Version"], data["Nodes"][1]["Version"]) == ("9.0", "10.0.26100")
    assert data["Nodes"][0]["Switches"][0]["ConnectedAdapters"] == 1
    assert data["Isos"] == [{"Path": r"C:\Contoso\setup.iso", "Nodes": ["ContosoB"]}]
    assert (len(data["VMs"]), len(data["AffinityRules"]), len(data["GroupSets"])) == (5, 1, 2)
    assert [vm["Name"] for vm in data["VMs"] if vm["Location"] == "Local"] == ["contoso-local"]
    assert not re.search("hunter2|contosowitness", first)
    assert not re.search(r"(?i)contoso|172\.20", hidden)
    anonymous = cli.data("topology", "import", hidden_file)
    assert len(anonymous["differences"]) == 1
    assert "migration_networks: 10.0.2.0/24=5" in anonymous["yaml"]

    cli.data("fault", "kill", "ContosoA", apart=True)
    partial = cli.data("topology", "import", collect(cli, "partial.json", code=1)[0])
    assert "the VMs of node ContosoA" in str(partial["differences"])

    script = cli.topology.with_name("collect.ps1")
    used = cli.data("shell", "-Command", INSPECT % script, apart=True)["output"]
    not_reading = {name for name in used if not re.match("(Get|Write|Test)-|.*-Object$", name)}
    assert not_reading == {"ConvertTo-Json", "Import-Module", "Invoke-Command", "Set-Content"}


DEGRADED = """
name: degraded
personality: 2022
strict: true
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}, csv: {subnet: 10.0.2.0/24}}
quorum: {witness: {share: quorum}}
san: {luns: [{name: data, size: 8GiB, use: volume}]}
nodes: {a: {memory: 8GiB}, b: , c: , d: }
condition: {down: [d], paused: [a], witness_failed: true, failed_links: {b: [csv]}}
vms:
  fixed: {memory: 4GiB, fill: zero, node: a, disks: [{size: 1GiB, kind: dynamic, local: true}]}
  shrunk: {memory: 6GiB, node: a, memory_in_use: 2MiB, dynamic_memory: true, memory_demand: 1GiB}
"""

# Runs the collector with a resource that cannot be read, and with cmdlets that hvlab lacks.
AS_ON_WINDOWS = """
Import-Module FailoverClusters
function Get-ClusterParameter($InputObject) {
    if ($InputObject.Name -eq 'Virtual Machine Configuration shrunk') { throw 'unreadable' }
    FailoverClusters\\Get-ClusterParameter -InputObject $InputObject
}
function Get-Disk { [pscustomobject] @{ IsClustered = $true; BusType = 'iSCSI' } }
function Get-IscsiConnection { @{ TargetAddress = '10.0.1.200' } }
function Get-ClusterFaultDomain {
    @{ Name = 'a'; ParentName = 'rack' }, @{ Name = 'rack'; ParentName = 'east' }
    @{ Name = 'east'; Type = 'Site' }
}
while ((Get-ClusterQuorum).QuorumResource.State -eq 'Online' -or
    -not (Get-ClusterNetworkInterface -Node b | Where-Object State -eq Failed)) { Start-Sleep 1 }
& '%(script)s' -Path '%(file)s'
$PSVersionTable.PSEdition, $PSVersionTable.Platform = 'Core', 'Win32NT'
try { & '%(script)s' -Path '%(file)s' } catch { "$_" }
"""


def test_condition_holds_in_a_strict_lab_and_survives_collection_and_import(cli):
    cli.topology.write_text(DEGRADED)
    cli.data("up", str(cli.topology), apart=True)
    script, file = cli.topology.with_name("collect.ps1"), cli.topology.with_name("cluster.json")

    _, output, errors = cli.run(
        "shell", "-Command", AS_ON_WINDOWS % {"script": script, "file": file}
    )

    assert "powershell.exe" in output, errors
    topology = parse_topology(cli.data("topology", "import", str(file))["yaml"])
    assert topology.condition == parse_topology(DEGRADED).condition
    assert (topology.networks_of_san, topology.nodes["a"].site) == (("lan",), "east")
    assert topology.vms["fixed"].resource["PossibleOwners"] == ["a"]
    assert (topology.vms["shrunk"].node, dict(topology.vms["shrunk"])["memory_demand"]) == (
        "a",
        1 << 30,
    )
    (unread,) = (entry for entry in topology.not_carried_over if entry.unknown == "everything")
    assert "unreadable" in unread.message
