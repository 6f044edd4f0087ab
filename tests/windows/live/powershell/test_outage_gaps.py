"""A strict lab's gaps while the cluster service is down. Each step waits for a short lease."""

import pytest

from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: c1
personality: 2022
strict: true
timing: {delay: 250ms, threshold: 6}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 1GiB}
  node2: {memory: 1GiB}
san:
  luns: [{name: spare, size: 32MiB}]
"""


@pytest.fixture
def gaps_of(lab, tmp_path):
    """Yield a function that runs a script without errors, and returns the names of its gaps."""
    (row,) = lab.data("list")
    with PowerShell(row["api"], default_node="node1", journal=tmp_path, environ=lab.env) as ps:

        def run(script):
            result = ps.run(script)
            assert result.errors == []
            return [gap["name"] for gap in result.gaps]

        yield run


def test_gaps_from_forming_a_cluster_to_losing_its_quorum(lab, gaps_of):
    gaps_of("Remove-Cluster -Force")
    assert gaps_of("$null = New-Cluster c1 -Force") == ["New-Cluster -Node", "New-Cluster"]

    lab.data("vm", "create", "web", "--memory", "2MiB", "--node", "node1")
    gaps_of("New-VM own 32MB -ComputerName node2 | Start-VM; $null = Stop-ClusterNode node2")
    assert gaps_of("(Get-VM own -ComputerName node2).State") == ["VirtualMachine.State"]

    assert gaps_of("Stop-Cluster -Force; if (Get-VM) { throw 'A VM is listed.' }") == []
    assert gaps_of("Get-VM -ComputerName node2 -ErrorAction Ignore") == ["Get-VM"]
    assert gaps_of("Get-VMSwitch -ErrorAction Ignore") == ["Get-VMSwitch"]

    gaps_of("$null = Start-Cluster; (Get-ClusterNode node1).NodeWeight = 0")
    lab.data("fault", "kill", "node2")
    gaps_of("while (Get-ClusterNode -ErrorAction Ignore) { Start-Sleep -Milliseconds 50 }")
    assert gaps_of("Get-VM -ErrorAction Ignore") == ["Get-VM"]
