"""Overlapping faults, undone in any order and in every way, against a real relay and a real lab."""

import itertools
import os
import random
from dataclasses import dataclass, replace

import pytest

from hvlab import Lab
from lab.deploy.cluster import make_topology
from lab.faults import san_admin
from lab.faults.active import ActiveFaults
from lab.faults.live import create_fault
from lab.faults.scope import HealScope
from lab.net.links.impairment import CLEAN
from lab.net.netns import records
from lab.net.relay.faults import NetworkPath
from lab.net.relay.io.relay import Relay
from lab.process.home import LabRecord, NodeRecord, RelayRecord, read_record
from lab.process.procfs import boot_id, is_running, stat
from lab.topology.networks import TrafficClass
from lab.topology.topology import dump_topology

NODES = ("node1", "node2", "node3")
NETWORKS = ("management", "migration", "csv")
PATHS = [
    NetworkPath(network, *pair) for network in NETWORKS for pair in itertools.permutations(NODES, 2)
]


@dataclass
class Drawn:
    name: str
    host: str
    network: str | None
    peer: str | None
    direction: str

    def hits(self, path):
        is_out = path.sender == self.host and self.peer in (None, path.receiver)
        is_in = path.receiver == self.host and self.peer in (None, path.sender)
        directions = {"out": is_out, "in": is_in, "both": is_out or is_in}
        return self.network in (None, path.network) and directions[self.direction]

    @property
    def paths(self):
        return set(filter(self.hits, PATHS))

    def create(self, lab):
        scope = {"network": self.network, "peer": self.peer, "direction": self.direction}
        return create_fault(lab, self.name, self.host, **scope)

    def by_network(self):
        return [replace(self, network=name) for name in NETWORKS if self.network in (None, name)]


def draw(rng):
    host, peer = rng.sample(NODES, 2)
    return Drawn(
        name=rng.choice(["cut", "packet-loss", "delay", "limit-bandwidth"]),
        host=host,
        network=rng.choice([None, "csv"]),
        peer=rng.choice([None, peer]),
        direction=rng.choice(["both", "both", "in", "out"]),
    )


def record_in(folder):
    """A lab whose programs are all this process."""
    own = stat(os.getpid()).process
    program = {"pid": own.pid, "start_time": own.start_time, "argv": (), "ready": {}}
    addresses = dict.fromkeys(NETWORKS, "")
    (folder / "relay.json").write_text("[]")
    return LabRecord(
        name="test",
        fabric="loopback",
        api="",
        state_dir=folder,
        boot_id=boot_id(),
        nodes=tuple(NodeRecord(name=name, addresses=addresses, **program) for name in NODES),
        coordinators=(),
        relays=(RelayRecord(name="relay", addresses={}, networks=NETWORKS, **program),),
    )


def check_links(relay, faults):
    for path in PATHS:
        names = {fault.name for fault in faults if fault.hits(path)}
        link = relay.switch.wires.path_impairment(path, TrafficClass.MIGRATION)
        assert link.cut == ("cut" in names), path
        if not link.cut:
            assert bool(link.loss) == ("packet-loss" in names), path
            assert bool(link.delay_s) == ("delay" in names), path
            assert bool(link.rate_bytes_per_s) == ("limit-bandwidth" in names), path
        assert names or link == CLEAN


async def heal_host(active, healed, expected):
    """A fault ends on each network on which all its traffic is within the healed links."""
    scope = HealScope(healed.host, healed.create(active.lab).rules, is_whole=False)

    _, remaining = await active.heal_within(scope)

    for fault_id, parts in list(expected.items()):
        expected[fault_id] = [part for part in parts if not part.paths <= healed.paths]
        if not expected[fault_id]:
            del expected[fault_id]
    assert {fault.id for fault in remaining} == {
        fault_id
        for fault_id, parts in expected.items()
        for part in parts
        if part.paths & healed.paths
    }


@pytest.mark.parametrize("seed", range(4))
async def test_links_always_match_the_list(seed, tmp_path):
    rng = random.Random(seed)
    topology = make_topology(3)
    lab = record_in(tmp_path)
    lab.topology_path.write_text(dump_topology(topology))
    relay = Relay(topology, [])
    await relay.open(lab.relay_socket)
    active = ActiveFaults(lab)
    expected = {}
    try:
        for _ in range(70):
            if rng.random() < 0.3:
                await heal_host(active, replace(draw(rng), name="cut"), expected)
            elif rng.randrange(16) < len(expected):
                healed = rng.choice(list(expected))
                del expected[healed]
                await active.heal([healed])
            else:
                drawn = draw(rng)
                fault_id = await active.inject(drawn.name, drawn.host, [drawn.create(lab)])
                expected[fault_id] = drawn.by_network()
            assert {fault.id for fault in (await active.current()).faults} == expected.keys()
            check_links(relay, list(itertools.chain(*expected.values())))

        await active.heal()

        assert (await active.current()).faults == []
        check_links(relay, [])
    finally:
        await relay.close()


TOPOLOGY = """\
name: lab
relay: true
timing: {delay: 2s, threshold: 10}
networks:
  lan: {subnet: 10.0.1.0/24}
  disks: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {}, node2: {}}
san: {networks: [disks], luns: [{name: data1, size: 16MiB}]}
"""

FAULTS = {
    "cut san --node node1": ({"path node1"}, ["heal san", "heal san --node node1"]),
    "cut san --node node2": ({"path node2"}, ["heal san", "heal san --node node2"]),
    "slow san --delay 1ms": ({"delay"}, ["heal san", "slow san --delay 0"]),
    "add slow-san --delay 2ms": ({"delay"}, ["heal san", "slow san --delay 0"]),
    "packet-loss san": ({"link san"}, ["heal san"]),
    "cut-network disks --node node1": ({"link node1", "path node1"}, ["heal node1"]),
    "partition node1 node2 --class csv": ({"link node1"}, ["heal node1", "heal node2"]),
    "pause node2": ({"paused"}, ["unpause node2"]),
    "pause-agent node2": ({"paused"}, ["unpause node2"]),
    "kill node1": ({"dead"}, ["restart node1"]),
}
"""What each command makes the lab show, and the commands that undo it without its id."""


async def observe(lab):
    record = read_record(lab.logs.parent)
    san = await san_admin.send_command(record, do="show")
    refused = {path["from"] for path in san["cut"]}
    facts = {
        "delay": san["delay_s"],
        "dead": not is_running(record.node("node1").process),
        "paused": stat(record.node("node2").pid).state == "T",
        **{f"path {node.name}": node.addresses["disks"] in refused for node in record.nodes},
        **{f"link {cut.host}": True for cut in records.cuts(record.state_dir)},
    }
    return {fact for fact, holds in facts.items() if holds}


async def test_every_way_of_undoing_ends_its_faults_and_no_other(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    rng = random.Random(1)
    ways = sorted({way for _, undone_by in FAULTS.values() for way in undone_by})
    ways += ["restart san", "heal --all", *["heal --id"] * 8]
    ids = {}
    async with Lab(topology=TOPOLOGY) as lab:
        for way in rng.sample(ways, len(ways)):
            for command in rng.sample(list(FAULTS), len(FAULTS)):
                if command not in ids and (way in FAULTS[command][1] or rng.random() < 0.7):
                    ids[command] = (await lab.run("fault", *command.split()))["id"]
            words = way.split()
            ended = [command for command in ids if way in (*FAULTS[command][1], "heal --all")]
            if way == "heal --id":
                ended = [rng.choice(list(ids))]
                words.append(ids[ended[0]])
            elif way == "restart san":
                await lab.run("fault", "kill", "san")

            await lab.run("fault", *words)

            ids = {command: fault_id for command, fault_id in ids.items() if command not in ended}
            assert await observe(lab) == {fact for command in ids for fact in FAULTS[command][0]}, (
                way
            )
            assert {fault.id for fault in await lab.faults()} == set(ids.values()), way
        await lab.heal_all()
