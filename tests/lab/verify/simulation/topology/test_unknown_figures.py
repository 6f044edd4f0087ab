"""What the coordinator does not know is null, and never 0, false or empty.

Every figure of the API and the metrics is compared with the healthy cluster's, all through a fault.
One that has become 0, false or empty must be listed here with the reason why that is true.
"""

import contextlib
from dataclasses import replace

import pytest

from cli.errors import CliError
from coordinator.follower_core import MIRRORED_PREFIXES, FollowerCore
from coordinator.leadership.candidacy import Candidate
from coordinator.status.io.metrics import VM_METRICS, collect_metrics, vm_sample
from lab.topology.topology import parse_topology
from lab.verify.simulation.topology.api import SimClient, run_client
from lab.verify.simulation.topology.cluster import TopologyCluster
from tests.support.figures import flatten, unexplained, unused, zeroed

TOPOLOGY = """
name: figures
personality: '2022'
timing: {delay: 500ms, threshold: 5}
properties: {QuorumGraceTime: 5}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.2.0/24}
nodes:
  a: {memory: 1GiB, processor: Xeon 5600, switches: [dmz], edition: Enterprise Core}
  b: {memory: 1GiB, processor: Xeon 5600, switches: [dmz]}
  c: {memory: 1GiB}
san: {networks: [lan], luns: [{name: data, size: 1GiB, use: volume}, {name: spare, size: 1GiB}]}
vms:
  sql: {memory: 4MiB, node: a, disk: 8MiB, workload: "ledger:rate=20/s"}
"""
PATHS = (
    *("/status", "/status/summary", "/cluster", "/cluster/properties", "/clusters", "/quorum"),
    *("/nodes", "/nodes/a/switches", "/installations", "/networks", "/migration-networks"),
    *("/switches", "/sites", "/vms", "/vms/sql/checkpoints", "/groups", "/resources"),
    *("/affinity-rules", "/group-sets", "/disks", "/volumes", "/vhds", "/vhds/jobs", "/jobs"),
)
"""The route of a single object answers with its row of the list."""

WAITS_S = [0.005] * 4 + [0.04] * 5 + [0.25] * 14 + [2.0] * 5
"""Between the readings. They are dense at first, when reports are missing for a moment."""

ALWAYS = {
    "*silent_s hvlab_node_silent_seconds*": "the node has just reported",
}
NO_CONNECTION = {
    "/nodes*.connected": "it says whether the node has a link to this coordinator",
    "/nodes*.routes /nodes*.addresses /nodes/a/switches": (
        "they list what a connected node reports, and `connected` is false"
    ),
}
NOBODY_CONNECTED = {
    **NO_CONNECTION,
    "/switches /installations /disks*.paths /volumes*.nodes": "they list only connected nodes",
    "*.parameters.VmState": "0 is Windows' value for Unknown",
}
MEMBERSHIP = {
    "/nodes*.joined": "the node is no member, or has restarted its service",
    "*.may_fail": "no further node may fail",
    "/quorum.nodes*.counted": "the coordinator does not count the vote",
    "*.parameters.VmState": "0 is Windows' value for Unknown",
}
DEAD_SAN = {
    "/disks*.paths*.up /disks*.paths*.registered": "each node reports that its paths are down",
    "/vms[sql].running hvlab_vm_running* /vms[sql].busy_processors": "the guest is paused",
}
DEAD_NODE = {
    **NO_CONNECTION,
    **MEMBERSHIP,
    "/nodes*.routes[a].up": "its peers miss its heartbeats",
    "*.nodes*.votes /nodes*.votes": "dynamic quorum has taken the vote",
}
LOST_QUORUM = {
    **NOBODY_CONNECTED,
    **MEMBERSHIP,
    "*.has_quorum hvlab_quorum* hvlab_coordinator_leads*": "quorum is lost",
    "*.view.acknowledged": "no connected node has acknowledged the view",
    "*quorum.present hvlab_votes_present* hvlab_nodes[Up]": "the last node stops its service",
    "/nodes[a].lease_s hvlab_node_lease_seconds[a]": "the node reports that it has no lease",
}
NEW_COORDINATOR = {
    **NOBODY_CONNECTED,
    "*quorum.known": "it says that the other figures of the quorum are not known",
    "*quorum.has_quorum *quorum.present *.may_fail /quorum.nodes*.counted": "`known` is false",
    "*.view.acknowledged": "no node has acknowledged the view to this coordinator",
    "hvlab_coordinator_leads* hvlab_nodes[Up]": "it waits for the nodes, which count as Unknown",
}
STARTED_VM = {
    "/vms[sql].ready /vms[sql].busy_processors": "the VM is off or starting",
    "/vms[sql].running /vms[sql].steps": (
        "its node's last report is from before the guest's first step"
    ),
    "hvlab_vm_running*": "it is that of the same report",
}
ARRIVED_VM = {
    "*nodes[a].vms /nodes[a].running_vms": "the VM has left",
}
FOLLOWER = {
    "*.elected hvlab_coordinator_leads*": "it is not the leader",
    "*.leader_api *.waiting *.coordinators[c2].*": "it names the leader and itself",
    "/nodes*.connected": "it says whether the node has a link to this coordinator",
    "/nodes*.routes /disks*.paths": "they list what connected nodes report",
}


def metrics_of(snapshot):
    families = list(collect_metrics(snapshot, {}))
    if not snapshot.state.is_mirror:
        vms = [vm_sample(snapshot, row) for row in snapshot.state.cache.vms.values()]
        families += [build(vms) for build in VM_METRICS]
    return {
        f"{sample.name}[{','.join(sample.labels.values())}]": sample.value
        for family in families
        for sample in family.samples
    }


async def read(api, snapshot):
    """A route that refuses has no figures, so none of them is wrong."""
    figures = metrics_of(snapshot)
    for path in PATHS:
        with contextlib.suppress(CliError):
            figures |= flatten(await api.get(path), path)
    return figures


@pytest.fixture
def cluster():
    cluster = TopologyCluster(0, parse_topology(TOPOLOGY))
    cluster.start()
    cluster.run(5)
    return cluster


async def kill_san(cluster, api):
    cluster.san.crash()


async def kill_node(cluster, api):
    cluster.machines["a"].kill()


async def lose_quorum(cluster, api):
    cluster.machines["b"].kill()
    cluster.machines["c"].kill()


async def restart_coordinator(cluster, api):
    cluster.coordinators["c1"].kill()
    cluster.coordinators["c1"].start()


async def restart_vm(cluster, api):
    await api.post("/vms/sql/stop", {})
    cluster.run(2)
    await api.post("/vms/sql/start", {})


async def migrate_vm(cluster, api):
    await api.post("/vms/sql/migrate", {"to": "b"})
    while (await api.get("/vms/sql"))["node"] != "b":
        cluster.run(WAITS_S[0])


REASONS = {
    kill_san: DEAD_SAN,
    kill_node: DEAD_NODE,
    lose_quorum: LOST_QUORUM,
    restart_coordinator: NEW_COORDINATOR,
    restart_vm: STARTED_VM,
    migrate_vm: ARRIVED_VM,
}


@pytest.mark.parametrize("disturb", REASONS)
def test_figure_that_becomes_zero_has_a_reason(cluster, disturb):
    found = set()

    async def observe(api):
        healthy = await read(api, cluster.core.snapshot(lazy=True))
        assert [path for path in PATHS if path not in healthy] == []
        await disturb(cluster, api)
        for wait_s in WAITS_S:
            cluster.run(wait_s)
            if cluster.core.is_loaded:
                found.update(zeroed(healthy, await read(api, cluster.core.snapshot(lazy=True))))

    run_client(cluster, observe)

    assert unexplained(found, ALWAYS | REASONS[disturb]) == []
    assert unused(found, REASONS[disturb]) == []


def follower_of(cluster):
    follower = FollowerCore(replace(cluster.core.snapshot().state.config, leader="c2"))
    rows = (row for prefix in MIRRORED_PREFIXES for row in cluster.store.range(prefix))
    follower.reset(tuple(rows))
    follower.set_election_holder(Candidate("c1", "http://127.0.0.1:1"))
    return follower


def is_definite(value):
    """A list or an object with content is compared by its parts."""
    if isinstance(value, (list, dict)):
        return not value
    return value not in (None, "unknown", "Unknown")


def test_follower_answers_as_the_leader_or_does_not_know(cluster):
    leaders_snapshot = cluster.core.snapshot(lazy=True)
    snapshot = follower_of(cluster).snapshot(leaders_snapshot.state.now)
    found = set()

    async def compare(api):
        leaders = await read(api, leaders_snapshot)
        followers = await read(SimClient(cluster, lambda: snapshot), snapshot)
        for path, value in followers.items():
            if is_definite(value) and value != leaders.get(path):
                found.add(path)

    run_client(cluster, compare)

    assert unexplained(found, FOLLOWER) == []
    assert unused(found, FOLLOWER) == []
