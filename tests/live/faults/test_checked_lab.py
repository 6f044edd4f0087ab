"""A checked lab examines what it can, and accepts what a user may ask for."""

import asyncio

import pytest

from cli.io.client import Client
from hvlab import Lab, Refused
from lab.commands.labs import reach_lab
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import Record
from lab.verify.recording.live import LiveRecorder
from tests.live.faults.checked_labs import LEDGER, TOPOLOGY, works


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))


async def test_every_kind_of_migration_is_compared_outside_the_pause():
    guests = {
        "sparse": {"workload": "uniform:rate=20MB/s", "memory_in_use": "8MiB"},
        "ledger": {**LEDGER, "fill": "zero"},
        "service": {"workload": "service", "switch": "external", "fill": "text"},
    }
    ways = [
        {},
        {"reuse": True},
        {"streams": 4, "compress": "zstd", "delta": "8MiB"},
        {"policy": "post-copy:rounds=1"},
        {"policy": "post-copy:rounds=0"},
    ]
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        for vm, options in guests.items():
            await lab.create_vm(vm, **options)
            for way in ways:
                assert (await lab.migrate(vm, **way)).verified, (vm, way)

        for record in await lab.run("migrations"):
            assert "verify" not in record["blackout"]


async def test_connected_lab_compares_only_while_it_is_checked():
    async with Lab(check=True, compare_memory=False) as lab:
        await lab.create_vm("vm")
        async with Lab.connect(lab.api, check=True) as checked:
            assert (await checked.migrate("vm")).verified

        assert (await lab.migrate("vm")).verified is None


async def test_requested_rollbacks_are_no_lost_writes(tmp_path):
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm("vm", checkpoints=["early"], **LEDGER)
        await works(lab, "vm", steps=200)
        await lab.run("checkpoint", "apply", "vm", "early")
        await works(lab, "vm")
        assert len(await lab.events(id=9192)) == 1

        await lab.run("vm", "stop", "vm")
        await lab.run("vm", "export", "vm", tmp_path / "backup")
        await lab.run("vm", "start", "vm")
        await works(lab, "vm", steps=200)
        await lab.run("vm", "stop", "vm")
        await lab.run("vm", "delete", "vm")
        await lab.run("vm", "import", tmp_path / "backup/vm")
        await lab.run("vm", "start", "vm")
        await works(lab, "vm")


async def test_create_vm_takes_the_keys_of_a_topology():
    async with Lab(topology=TOPOLOGY) as lab:
        started = await lab.create_vm(
            "my vm",
            node="node1",
            disk="8MiB",
            disks=[{"size": "4MiB", "kind": "dynamic"}],
            group={"PreferredOwners": ["node2"], "PersistentState": 0},
            resource={"PossibleOwners": ["node1", "node2"]},
            configuration={"RestartThreshold": 2},
        )

        assert started.state == "Online"
        assert len((await lab.run("vm", "show", "my vm"))["disks"]) == 2
        with pytest.raises(Refused, match="possible owner"):
            await lab.migrate("my vm", to="node3")
        assert (await lab.create_vm("spare", off=True)).state == "Offline"


async def test_record_explains_deliberate_restarts_and_has_the_memory():
    lines = []
    async with Lab(topology=TOPOLOGY) as lab:
        await lab.create_vm("vm", volume="Volume1", **LEDGER)
        recorder = LiveRecorder(reach_lab(lab.name), Client(lab.api), lines.append)
        async with asyncio.TaskGroup() as group:
            group.create_task(recorder.record())
            await lab.expect(lambda _now: lines)
            await lab.run("group", "move", "VM", "--type", "TurnOff")
            await recorder.catch_up()
            epoch = (await lab.vm("vm")).epoch
            await lab.fault("kill-guest", "vm")
            await lab.expect(lambda now: now.vms["vm"].epoch > epoch)
            await works(lab, "vm", steps=20)
            await lab.run("group", "move", "vm")
            await works(lab, "vm", steps=20)
            recorder.stop.set()

    findings = {each.invariant.id: each for each in check_record(Record(lines)).findings}
    restarts = [each for each in findings["I41"].evidence if each.unit == "restarts"]
    assert [each.verdict for each in restarts] == [Verdict.HOLDS, Verdict.HOLDS]
    assert findings["I5"].verdict is Verdict.HOLDS
