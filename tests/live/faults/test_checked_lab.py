"""A checked lab catches bugs in real processes, and accepts what a user may ask for."""

import pytest

from hvlab import Lab, Refused, Violated
from tests.support import process_mutants as mutants

TOPOLOGY = """
name: checked
relay: true
timing: {delay: 500ms}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {switches: [external], kept: 64MiB}
  node2: {switches: [external], kept: 64MiB}
  node3: {switches: [external], kept: 64MiB}
san: {networks: [lan], luns: [{name: d1, size: 256MiB, use: volume}]}
"""
LEDGER = {"disk": "8MiB", "workload": "ledger:rate=100/s"}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))


async def works(lab, vm, steps=100):
    await lab.expect(lambda now: now.vms[vm].state == "Online" and now.vms[vm].steps)
    before = (await lab.vm(vm)).steps
    await lab.expect(lambda now: now.vms[vm].steps > before + steps)


async def migrate(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.migrate("vm", to="node2")
    await works(lab, "vm")


async def drain_and_end_at_once(lab):
    await lab.run("cluster", "set", "MigrationRate=20")  # so that the guest writes in every round
    await lab.create_vm("vm", node="node1", workload="uniform:rate=10MB/s")
    await lab.run("drain", "node1")


async def isolate(lab):
    await lab.create_vm("vm", node="node2")
    await lab.fault("isolate", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await works(lab, "vm")


async def kill(lab):
    await lab.create_vm("vm", node="node2", **LEDGER)
    await works(lab, "vm")
    await lab.fault("kill", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await works(lab, "vm")


@pytest.mark.parametrize(
    ("mutant", "test", "invariant"),
    [
        (mutants.resume_the_source_after_the_commit, migrate, "I1"),
        (mutants.let_a_worker_outlive_its_lease, isolate, "I1"),
        (mutants.acknowledge_a_write_before_it_is_stored, kill, "I4"),
        (mutants.send_only_the_registers_in_the_last_round, drain_and_end_at_once, "I5"),
    ],
)
async def test_ordinary_test_catches_the_mutant(mutant, test, invariant, tmp_path, monkeypatch):
    mutants.plant(mutant, tmp_path, monkeypatch)
    topology = TOPOLOGY if test is kill else None

    with pytest.raises(Violated, match=f"{invariant} "):
        async with Lab(topology=topology, relay=True, check=True) as lab:
            await test(lab)


async def test_every_kind_of_migration_is_compared_outside_the_pause():
    guests = {
        "sparse": {"workload": "uniform:rate=20MB/s", "memory_in_use": "8MiB"},
        "ledger": {**LEDGER, "fill": "zero"},
        "service": {"workload": "service", "switch": "external", "fill": "text"},
    }
    ways = [
        {},
        {"kept": True},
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
