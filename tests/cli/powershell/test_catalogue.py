"""Every cmdlet explains itself, and the document has them all."""

import re
from pathlib import Path

import pytest

from cli.powershell.catalogue import ALL, CLUSTER
from cli.powershell.cmdlets import Cmdlet
from cli.powershell.missing import REASONS
from cli.powershell.parsing import parse
from tests.cli.powershell.scripting import run

DOCUMENT = Path(__file__).parents[3] / "docs/reference/powershell.md"


TAKES = {
    "Get-Cluster": "Name Domain",
    "Get-ClusterLog": "Node Destination TimeSpan",
    "Get-ClusterNetworkInterface": "Name Node Network",
    "Get-ClusterOwnerNode": "Group Resource ResourceType",
    "Get-ClusterResourceDependency": "Resource Guid",
    "Get-ClusterResourceDependencyReport": "Group Resource",
    "Move-ClusterGroup": "Name Node Wait",
    "Move-ClusterSharedVolume": "Name Node Wait",
    "Move-ClusterVirtualMachineRole": "Name Node Cancel Wait",
    "New-Cluster": "Name Node StaticAddress IgnoreNetwork NoStorage",
    "Remove-Cluster": "Cluster CleanupAD Force",
    "Remove-ClusterGroup": "Name Force RemoveResources",
    "Remove-ClusterNode": "Name Force Wait",
    "Repair-ClusterSharedVolume": "VolumeName ChkDsk Defrag Parameters",
    "Resume-ClusterResource": "Name VolumeName",
    "Set-ClusterOwnerNode": "Group Resource Owners",
    "Set-ClusterParameter": "Name Value Multiple Create Delete",
    "Set-ClusterQuorum": "NodeMajority NodeAndDiskMajority NodeAndFileShareMajority DiskOnly",
    "Start-ClusterGroup": "Name Wait",
    "Start-ClusterNode": "Name FixQuorum IgnorePersistentState Wait",
    "Stop-ClusterGroup": "Name Wait",
    "Stop-ClusterNode": "Name Wait",
    "Suspend-ClusterResource": "Name VolumeName RedirectedAccess Force",
    "Test-Cluster": "Node Include Ignore List ReportName",
}
"""The field's parameters (2008 R2), besides -Cluster and -InputObject; all others take -Name."""

ACTING = [cmdlet for cmdlet in ALL if not cmdlet.missing]


def named(*names: str) -> str:
    return " ".join(f"`{name}`" for name in names)


def rows() -> list[str]:
    """What the document says of the cmdlets: those that do something, then why others do not."""
    acting = [f"| {named(one.name, *one.aliases)} | {one.summary} |" for one in ACTING]
    return acting + [f"| {named(*names)} | {reason} |" for reason, names in REASONS.items()]


def test_the_document_has_every_cmdlet() -> None:
    said = re.findall(r"^\| `[^`]+[-.][^`]+`.* \|$", DOCUMENT.read_text(), re.MULTILINE)

    assert said == rows(), "\n".join(rows())


def test_the_module_has_the_69_cmdlets_of_the_field() -> None:
    assert len(CLUSTER) == 69


@pytest.mark.parametrize("cmdlet", ACTING, ids=lambda cmdlet: cmdlet.name)
def test_a_cmdlet_has_examples_that_can_be_read(cmdlet: Cmdlet) -> None:
    assert cmdlet.examples
    assert all(parse(example).statements for example in cmdlet.examples)


def test_names_and_aliases_are_given_once() -> None:
    names = [name.lower() for cmdlet in ALL for name in (cmdlet.name, *cmdlet.aliases)]

    assert len(names) == len(set(names))


def test_help_shows_the_call_and_names_what_is_near() -> None:
    ran = run("Get-Help sort", "Get-Help Sort-Objekt", "Get-Command *-Object | measure | % Count")

    assert "Sort-Object [[-Property] <any[]>] [-Descending] [-Unique]" in ran.shown
    assert ran.complaints == ["there is no help for 'Sort-Objekt': did you mean Sort-Object?"]
    assert ran.output[-1] == 6


@pytest.mark.parametrize(
    "cmdlet", [one for one in CLUSTER if not one.missing], ids=lambda cmdlet: cmdlet.name
)
def test_a_cmdlet_takes_the_parameters_of_the_field(cmdlet: Cmdlet) -> None:
    known = {name for one in cmdlet.parameters for name in (one.name, *one.aliases)}

    assert set(TAKES.get(cmdlet.name, "").split()) <= known
