"""Storage resiliency and the cloud witness, on a real lab of personality 2016."""

import asyncio
import json

import pytest

from lab.common.polling import until
from tests.live.cli import Cli
from tests.rigs.storage_chaos.disks import readable_entries
from tests.rigs.storage_chaos.evidence import check_chain
from tests.support.pwsh import needs_pwsh

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: resilient
personality: "2016"
timing: {delay: 250ms, threshold: 8}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
coordinator: {networks: [management]}
quorum: {witness: {cloud: contoso}}
san: {luns: [{name: data1, size: 256MiB, use: volume}]}
vms:
  sql01: {memory: 8MiB, node: node2, disk: 64MiB, workload: "ledger:rate=200KB/s,entry=4096"}
  web01: {memory: 4MiB, node: node1, critical_error_timeout_min: 0}
"""
KEY = "c2VjcmV0LWFjY2Vzcy1rZXk"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = Cli(tmp_path_factory.mktemp("lab"), TOPOLOGY)
    with lab.running():
        yield lab


def wait_for(lab, words, holds):
    """Repeat a command until its output satisfies `holds`, and return that output."""

    async def check():
        data = await asyncio.to_thread(lab.data, *words, apart=True)
        return data if holds(data) else None

    return asyncio.run(until(f"hvlab {' '.join(words)} did not show the result", check, 60))


def event_ids(lab):
    return {json.loads(line)["id"] for line in lab.call("events", "--json")[1].splitlines()}


def test_vm_is_paused_while_the_san_is_down_and_loses_no_write(lab):
    wait_for(lab, ("vm", "show", "sql01"), lambda vm: vm["steps"] > 20)
    lab.data("fault", "kill", "san", apart=True)
    paused = wait_for(
        lab, ("vm", "show", "sql01"), lambda vm: vm["power_state"] == "PausedCritical"
    )
    wait_for(lab, ("vm", "show", "web01"), lambda vm: vm["power_state"] == "Off")

    lab.data("fault", "restart", "san", apart=True)
    resumed = wait_for(lab, ("vm", "show", "sql01"), lambda vm: vm["steps"] > paused["steps"] + 100)
    wait_for(lab, ("vm", "show", "web01"), lambda vm: vm["power_state"] == "Running")

    assert resumed["epoch"] == 1
    assert {5157, 18524, 18526, 18528} <= event_ids(lab)
    lab.data("vm", "stop", "sql01")
    (lun,) = lab.home.root.rglob("data1.img")
    assert (
        check_chain(resumed["seed"], readable_entries(lun, 0, 4096), resumed["steps"], 1 << 20)
        == []
    )


def test_cloud_witness_votes_and_has_the_witness_fault(lab):
    witness = lab.data("quorum", "show")["witness"]
    assert (witness["kind"], witness["name"]) == ("Cloud", "contoso.blob.core.windows.net")

    words = ("quorum", "set", "NodeAndFileShareMajority", "--cloud-account", "contoso")
    assert lab.data(*words)["witness"]["path"] == witness["path"]
    lab.data("fault", "inject", "witness-down", "--for", "5s", apart=True)

    assert 1658 in event_ids(lab)
    wait_for(lab, ("quorum", "show"), lambda quorum: quorum["witness"]["counted"])


@needs_pwsh
def test_cmdlets_set_the_witness_and_the_action_and_store_no_key(lab):
    script = f"""
        $cloud = @{{CloudWitness = $true; AccountName = 'fabrikam'; Endpoint = 'core.example'}}
        $witness = (Set-ClusterQuorum @cloud -AccessKey {KEY}).QuorumResource
        $witness.Name, $witness.ResourceType.Name, "$($witness.State)"
        ($witness | Get-ClusterParameter).Value
        (Get-ClusterResourceType Cloud*).Name
        Set-VM web01 -AutomaticCriticalErrorAction Pause -AutomaticCriticalErrorActionTimeout 5
        $vm = Get-VM web01
        "$($vm.AutomaticCriticalErrorAction) $($vm.AutomaticCriticalErrorActionTimeout)"
    """

    output = lab.data("shell", "-Command", script, apart=True)["output"]

    assert output == [
        *("Cloud Witness", "Cloud Witness", "Online"),
        *("fabrikam", "core.example", "msft-cloud-witness"),
        *("Cloud Witness", "Pause 5"),
    ]
    files = (path for path in lab.home.root.rglob("*") if path.is_file() and path.suffix != ".img")
    assert [path for path in files if KEY.encode() in path.read_bytes()] == []


@needs_pwsh
def test_isolated_node_keeps_its_ledger_and_is_quarantined_until_cleared(lab):
    def shell(script):
        return lab.data("shell", "-Command", script, apart=True)["output"]

    lab.data("vm", "start", "sql01")
    lab.data("cluster", "set", "QuarantineThreshold=1", "AutoBalancerMode=0")
    before = wait_for(lab, ("vm", "show", "sql01"), lambda vm: vm["steps"] > 20)
    host = before["node"]
    lab.data("fault", "pause", host, apart=True)
    wait_for(lab, ("group", "show", "sql01"), lambda group: group["status_information"])

    assert shell(f"""
        (Get-Cluster).ResiliencyLevel = 'AlwaysIsolate'
        ($group = Get-ClusterGroup sql01).ResiliencyPeriod = 600
        "$((Get-ClusterNode {host}).StatusInformation)", "$($group.StatusInformation)"
        (Get-Cluster).ResiliencyDefaultPeriod, $group.ResiliencyPeriod
    """) == ["Isolated, Quarantined", "Unmonitored", 240, 600]

    lab.data("fault", "unpause", host, apart=True)
    moved = wait_for(lab, ("vm", "show", "sql01"), lambda vm: vm["node"] != host)
    wait_for(lab, ("node", "show", host), lambda node: node["state"] == "Down")
    after = wait_for(lab, ("vm", "show", "sql01"), lambda vm: vm["steps"] > moved["steps"] + 50)

    events = map(json.loads, lab.call("events", "--json")[1].splitlines())
    assert [e["id"] for e in events if e["vm"] == "sql01" and e["id"] in (1069, 1682)] == [1682]
    assert shell(f"""
        (Get-ClusterNode {host} | Out-String) -match 'Quarantined'
        "$((Start-ClusterNode {host} -ClearQuarantine).State)"
    """) == [True, "Up"]
    lab.data("vm", "stop", "sql01")
    (lun,) = lab.home.root.rglob("data1.img")
    assert check_chain(after["seed"], readable_entries(lun, 0, 4096), after["steps"], 1 << 20) == []
