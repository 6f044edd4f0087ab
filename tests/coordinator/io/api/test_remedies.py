"""Follows each remedy of each refusal that generated requests get from a simulated cluster.

A remedy is followed by the very commands that the error prints, in a cluster of its own.
"""

import functools
import re
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import pytest
import yaml

from cli.errors import CliError, RequestRefused
from lab.topology.topology import parse_topology
from lab.verify.simulation.cluster import SimConfig
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.cluster import TopologyCluster
from protocol.remedies import Action, as_shell, with_remedies
from tests.coordinator.store.instant_store import InstantStore
from tests.live.model.requests.objects import Objects
from tests.live.model.requests.operations import draw_request, write_operations
from tests.live.model.requests.values import Values
from tests.support.simulated_commands import run_command

TOPOLOGY = """
name: remedies
personality: 2022
timing: {delay: 1000ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {}, node2: {}}
quorum: {witness: {share: share}}
san:
  networks: [lan]
  luns: [{name: a, size: 160MiB, use: volume}, {name: b, size: 160MiB, use: volume}]
vms: {db: {memory: 2MiB, node: node1, disk: 1MiB}}
"""
DRAWS = 6
SLOW_MIGRATIONS = SimConfig(pages_per_s=4)
MIGRATING_S = 1.0
OUTAGE_S = 8.0
LOSE_DATA = {Action.TURN_OFF_VM, Action.DISCARD_STATE}

ABOUT_VMS = re.compile(
    r"/(vms|groups|resources)/\{|/cluster/stop|/nodes/.*/(start|pause)$|/disks/.*/owner"
)
NOT_SIMULATED = re.compile("Checkpoint|moveStorage|exportVm|deleteVm|renameVm|Recording")
"""The simulation cannot carry these out. `tests/live/commands/test_advice.py` has some."""

OPERATIONS = [
    operation
    for operation in write_operations().values()
    if ABOUT_VMS.match(operation.template) and not NOT_SIMULATED.search(operation.name)
]


@dataclass(frozen=True)
class Situation:
    commands: str
    """They lead to it from `TOPOLOGY`, and are separated by semicolons."""

    advised: set[Action]
    """Some request must get a remedy with each of these, or the situation tests nothing."""

    topology_changes: dict = field(default_factory=dict)
    only: str = ""
    """A pattern for the names of the operations to try, if the others have nothing new to meet."""

    has_crash: bool = False
    """Whether node2 crashes and returns first."""

    migration: str = ""
    """The policy of a migration that is under way."""

    @functools.cached_property
    def topology(self):
        return parse_topology(yaml.safe_dump(yaml.safe_load(TOPOLOGY) | self.topology_changes))


TWO_PROCESSORS = {
    "nodes": {"node1": {"processor": "Xeon Gold 6400"}, "node2": {"processor": "Xeon 5500"}}
}
QUICK_QUARANTINE = {"properties": {"QuarantineThreshold": 1}}
PLACING = "start|migrate|move|pause"

SITUATIONS = {
    "running": Situation("", {Action.SHUT_DOWN_VM, Action.TURN_OFF_VM, Action.ENABLE_METERING}),
    "off": Situation("vm stop db", {Action.START_VM}),
    "saved": Situation("vm save db", {Action.START_VM, Action.DISCARD_STATE}),
    "paused": Situation("vm pause db", {Action.RESUME_VM}),
    "features-off": Situation(
        "vm set db --shutdown-service off; node set node2 --migration-enabled off",
        {Action.TURN_OFF_VM, Action.ENABLE_MIGRATION},
    ),
    "no-role": Situation("vm remove-role db", {Action.MAKE_HA}),
    "migrating": Situation("", {Action.CANCEL_MIGRATION}, migration="2008r2"),
    "post-copy": Situation("", set(), migration="post-copy:rounds=0"),
    "target-drained": Situation("drain node2", {Action.RESUME_NODE}, only=PLACING),
    "target-stopped": Situation("node stop node2", {Action.START_NODE}, only=PLACING),
    "target-quarantined": Situation(
        "", {Action.CLEAR_QUARANTINE}, QUICK_QUARANTINE, has_crash=True, only=PLACING
    ),
    "all-paused": Situation(
        "vm stop db; node pause node1; node pause node2", {Action.RESUME_NODE}, only=PLACING
    ),
    "saved-on-a-paused-node": Situation(
        "vm save db; node pause node1",
        {Action.RESUME_NODE, Action.DISCARD_STATE},
        TWO_PROCESSORS,
        only=PLACING,
    ),
    "waiting-for-its-processor": Situation(
        "node stop node1", {Action.START_NODE, Action.DISCARD_STATE}, TWO_PROCESSORS
    ),
    "cluster-stopped": Situation("cluster stop", {Action.START_CLUSTER}),
}


def in_new_cluster(situation, work):
    """Return the result of `work(api)`, in a cluster that is the same on every call."""
    cluster = TopologyCluster(0, situation.topology, SLOW_MIGRATIONS)
    cluster.start()
    if situation.has_crash:
        cluster.machines["node2"].kill()
        cluster.run(OUTAGE_S)
        cluster.machines["node2"].start()
        cluster.run(OUTAGE_S)
    results = []

    async def prepare_and_work(api):
        for command in filter(None, situation.commands.split(";")):
            await run_command(api, f"hvlab {command}")
        if situation.migration:
            await api.post("/vms/db/migrate", {"policy": situation.migration})
            cluster.run(MIGRATING_S)
            vm = await api.vm("db")
            assert vm["attempt"]
            assert (vm["node"] == "node2") == situation.migration.startswith("post-copy")
        results.append(await work(api))

    run_client(cluster, prepare_and_work, InstantStore(cluster.store))
    return results[0]


async def refusal_of(request, api):
    try:
        await request.send(api)
    except RequestRefused as refusal:
        return refusal
    return None


def is_like(request, other):
    return request.operation == other.operation and request.path.lower() == other.path.lower()


def refusals_with_remedies(situation):
    """Return a request and its refusal for each message and set of remedies."""

    async def draw(api):
        objects = await Objects.read(api)
        drawn = {}
        for operation in OPERATIONS:
            values = Values(Random(operation.name), objects, Path("/simulated"))
            for _ in range(DRAWS if re.match(situation.only, operation.name) else 0):
                request = await draw_request(api, values, operation)
                drawn[str(request).lower()] = request
        return list(drawn.values())

    found = {}
    remaining = in_new_cluster(situation, draw)

    async def send_until_one_is_accepted(api):
        while remaining:
            request = remaining.pop()
            refusal = await refusal_of(request, api)
            if refusal is None:
                remaining[:] = [each for each in remaining if not is_like(each, request)]
                return
            if refusal.remedies:
                found[refusal.message, refusal.remedies] = request, refusal

    while remaining:
        in_new_cluster(situation, send_until_one_is_accepted)
    return list(found.values())


def problem_of(situation, request, remedy):
    """Follow the remedy, repeat the request, and return what has gone wrong."""

    async def follow(api):
        first = await refusal_of(request, api)
        assert remedy in first.remedies
        for command in re.findall("`(.*?)`", with_remedies("", [remedy], as_shell)):
            try:
                await run_command(api, command)
            except CliError as error:
                return f"{request}: {first}\n  but {command} fails: {error}"
        second = await refusal_of(request, api)
        if second and (second.message == first.message or remedy in second.remedies):
            return f"{request}: {first}\n  but after {remedy.actions}: {second}"
        return None

    return in_new_cluster(situation, follow)


@pytest.mark.parametrize("name", SITUATIONS)
def test_each_remedy_is_accepted_and_removes_its_obstacle(name):
    situation = SITUATIONS[name]
    refused = refusals_with_remedies(situation)

    problems = [
        problem_of(situation, request, remedy)
        for request, refusal in refused
        for remedy in refusal.remedies
    ]

    assert not any(problems), "\n".join(filter(None, problems))
    advised = set()
    for _, refusal in refused:
        are_lossy = [not LOSE_DATA.isdisjoint(remedy.actions) for remedy in refusal.remedies]
        assert are_lossy == sorted(are_lossy), refusal
        advised.update(action for remedy in refusal.remedies for action in remedy.actions)
    assert situation.advised - advised == set()
