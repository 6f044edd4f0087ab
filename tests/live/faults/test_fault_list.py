"""One list of faults, as tests and the command line see it."""

import asyncio
import contextlib
import os
import signal

import pytest

from hvlab import Inconclusive, Lab, NotSeen, Refused, Violated
from hvlab.lab import lifetime_of
from hvlab.lab._failure_report import sections
from lab.deploy.worker_probe import workers
from lab.faults.active import ActiveFaults
from lab.process.home import read_record
from lab.process.procfs import descendants, stat

TOPOLOGY = """\
name: lab
relay: true
timing: {delay: 2s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.3.0/24}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {networks: [csv], luns: [{name: data1, size: 64MiB}]}
"""


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(tmp_path_factory.mktemp("home")))
        with Lab(topology=TOPOLOGY) as lab:
            yield lab


@pytest.fixture
async def lab(shared):
    # These tests are about the list, and wait for no traffic, so their faults are not judged.
    lifetime_of(shared).faults.shared_ids = set(range(1000))
    yield shared
    await shared.heal_all()
    lifetime_of(shared).faults.awaiting_hit.clear()
    assert await shared.faults() == []


async def listed(lab):
    return [f"{fault.kind} {fault.target}".strip() for fault in await lab.faults()]


async def test_healing_by_name_leaves_other_faults_of_the_node(lab):
    await lab.run("fault", "cut", "node1", network="csv")
    await lab.fault("packet-loss", "node1", fraction="1%")

    await lab.heal("packet-loss", "node1")

    assert await listed(lab) == ["cut node1"]


async def test_block_heals_although_it_fails(lab):
    with contextlib.suppress(KeyError):
        async with await lab.fault("partition", "Node1, node2  node3", network="csv"):
            assert len(await lab.faults()) == 1
            raise KeyError

    assert await listed(lab) == []


@pytest.mark.parametrize(
    ("kind", "target", "options", "named"),
    [
        ("partition", "node1 node1,node2", {}, "without a common host"),
        ("partition", "node1 node2,node9", {}, "node9"),
        ("cut-network", "cvs", {}, "csv"),
        ("cut", "node1", {"netwrok": "csv"}, "network"),
        ("kill-guest", "nobody", {}, "nobody"),
        ("kill", "owner:Volume9", {}, "Volume9"),
        ("cut-witness", "node1", {}, "witness disk"),
        ("slow-san", "", {"peer": "node1"}, "--peer"),
    ],
)
async def test_mistake_is_refused_before_anything_changes(lab, kind, target, options, named):
    before = await lab.run("fault", "list")

    with pytest.raises(Refused, match=named):
        await lab.fault(kind, target, **options)

    assert await lab.run("fault", "list") == before


async def test_fault_without_an_effect_is_inconclusive_and_not_listed(lab):
    with pytest.raises(Inconclusive):
        await lab.fault("storage-fails", "node1")

    assert await listed(lab) == []


async def test_agent_stays_paused_when_the_pause_of_its_node_is_healed(lab):
    agent = read_record(lab.logs.parent).node("node3").process
    whole = await lab.fault("pause", "node3")
    await lab.fault("pause-agent", "node3")

    await whole.heal()

    assert stat(agent.pid).state == "T"
    assert "T" not in {stat(child.pid).state for child in descendants(agent)}


async def test_restarted_san_keeps_its_other_faults(lab):
    await lab.fault("slow-san", delay="1ms")

    await (await lab.fault("kill-san")).heal()

    assert await listed(lab) == ["slow-san"]


async def test_fault_ends_after_its_time(lab):
    await lab.run("fault", "cut-network", "csv", for_="100ms")

    async def is_empty(_state):
        return not await lab.faults()

    await lab.expect(is_empty, within_s=90)


@pytest.mark.parametrize(
    ("command", "field"),
    [
        ("pause node2", "pids"),
        ("isolate node2 --class migration", "id"),
        ("cut san", "from"),
        ("slow san --delay 0.01ms", "delay_s"),
    ],
)
async def test_alias_takes_a_time_and_keeps_its_output(lab, command, field):
    async def is_empty(_state):
        return not await lab.faults()

    assert (await lab.run("fault", *command.split(), for_="100ms"))[field]
    await lab.expect(is_empty, within_s=90)


async def test_alias_takes_a_trigger(lab):
    added = await lab.run("fault", "kill", "target", at="copy")

    (row,) = (await lab.run("fault", "list"))["faults"]
    assert row["state"] == "armed"
    assert added["awaits_hit"]


async def test_healing_the_paths_by_name_leaves_the_delay(lab):
    await lab.run("fault", "cut", "san")
    await lab.run("fault", "slow", "san", delay="1ms")

    await lab.heal("cut", "san")

    assert await listed(lab) == ["slow-san"]


async def test_fault_of_another_process_is_healed_even_if_that_was_killed(lab):
    for node in ("node1", "node2"):
        await lab.run("fault", "flap", node, network="csv", period="900s")
    record = read_record(lab.logs.parent)
    os.kill(ActiveFaults(record).stored().faults[0].holder.pid, signal.SIGKILL)
    assert await listed(lab) == ["flap node1", "flap node2"]

    await lab.heal_all()

    assert (record.state_dir / "cuts.json").read_text() == "[]"


async def test_connected_lab_heals_only_its_own_faults(lab):
    await lab.fault("cut", "node1", network="csv")

    async with Lab.connect(lab.api) as connected:
        await connected.fault("cut", "node2", network="csv")
        assert await listed(lab) == ["cut node1", "cut node2"]

    assert await listed(lab) == ["cut node1"]


async def test_condition_cannot_pass_by_accident(lab):
    with pytest.raises(NotSeen):
        await lab.expect(lambda now: lab.events(id=1), within_s=0)
    with pytest.raises(TypeError, match="generator"):
        await lab.expect(lambda now: (False for _ in now.nodes))
    answers = iter([True, False])
    with pytest.raises(NotSeen):
        await lab.expect_always(lambda now: next(answers), for_s=600)


async def test_report_has_faults_in_its_time_line(lab):
    fault = await lab.fault("packet-loss", "node2", fraction="1%")

    report = await asyncio.to_thread(dict, sections(lifetime_of(lab)))

    line = f"{fault.id} injected: packet-loss node2 --fraction 1%"
    assert line in report[f"time line of {lab.name}"]


async def test_checker_fails_a_lab_in_which_a_vm_runs_twice(lab):
    for name, node in (("first", "node1"), ("second", "node2")):
        await lab.create_vm(name, node=node, within_s=90)
    (probe,) = workers(read_record(lab.logs.parent), "second")
    with probe:
        probe.control.set_new_name("first")

    with pytest.raises(Violated, match="I1 "):
        async with Lab.connect(lab.api, check=True) as checked:
            await checked.expect_always(lambda now: True, for_s=2)


async def test_healing_does_not_start_a_lab_that_was_stopped(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    async with Lab(nodes=1) as stopped:
        await stopped.fault("kill", "node1")
        await stopped.run("down", keep=True)

        with pytest.raises(Refused, match="no longer running"):
            await stopped.heal_all()
