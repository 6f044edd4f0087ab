"""The account of disruptions in a real lab. A busy machine may add pauses and lengthen any."""

import time

import pytest

from hvlab import Inconclusive, Lab
from hvlab.lab import lifetime_of
from hvlab.lab._failure_report import sections

TOPOLOGY = """
name: lab
timing: {delay: 500ms}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
san: {networks: [lan], luns: [{name: d1, size: 128MiB, use: volume}]}
nodes: {node1: {switches: [x]}, node2: {switches: [x]}, node3: {switches: [x]}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(tmp_path_factory.mktemp("home")))
        with Lab(topology=TOPOLOGY, check=True) as started:
            yield started


async def caused(lab, vm, cause, kind=None):
    found = await lab.disruptions(vm)
    return [each for each in found if each.cause == cause and kind in (None, each.kind)]


async def start(lab, vm, **options):
    await lab.create_vm(vm, **options)
    await lab.disruptions(vm)  # now the recorder has found it, however busy the machine is


async def test_migration_and_save_are_pauses_and_a_stop_is_a_restart(lab):
    await start(lab, "app")
    asked_s = time.time()
    await lab.migrate("app")
    (pause,) = await caused(lab, "app", "migration", "pause")
    assert 0 < pause.length_s < time.time() - asked_s
    await lab.run("vm", "save", "app")
    await lab.run("vm", "start", "app")
    assert await caused(lab, "app", "save", "pause")
    await lab.run("vm", "stop", "app")
    (restart,) = await lab.disruptions("app", longer_than_s=3600)
    assert restart.kind == "restart"
    assert not restart.has_ended
    assert "pause of" in dict(sections(lifetime_of(lab)))[f"disruptions in {lab.name}"]


async def test_paused_san_is_a_disk_stall(lab):
    await start(lab, "db", workload="ledger:rate=50/s", disks=["16MiB"])
    async with await lab.fault("pause", "san"):
        await lab.expect(lambda _: caused(lab, "db", "san-down"))
    assert await caused(lab, "db", "san-down", "disk-stall")


async def test_idle_or_unknown_vm_is_inconclusive(lab):
    await lab.create_vm("quiet", workload="idle")
    for vm in (None, "quiet", "unknown"):
        with pytest.raises(Inconclusive):
            await lab.disruptions(vm)


async def test_clients_wait_through_a_failover(lab):
    await start(lab, "web", node="node3", workload="service", switch="x")
    async with lab.clients("web", connections=3) as clients:
        await lab.expect(lambda now: now.vms["web"].steps > 30)
        await lab.fault("kill", "node3")
        await lab.expect(lambda now: now.vms["web"].node != "node3")
        await lab.expect(lambda now: now.vms["web"].state == "Online")
    (restart,) = await caused(lab, "web", "node-down", "restart")
    assert restart.node == "node3"
    assert clients.dropped == 3
    assert clients.longest_wait_s > restart.length_s / 2
    assert clients.response_p99_s > restart.length_s / 2
    assert await caused(lab, "web", "node-down", "client-outage")
