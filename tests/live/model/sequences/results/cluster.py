"""Nodes, quorum, networks and the cluster's properties."""

from itertools import permutations

from tests.live.model.lists import NODES
from tests.live.model.sequences.reads import WITNESS_BYTES, Read
from tests.live.model.sequences.table import Health, always, each, first_argument, result_of

NETWORKS = ("migration", "csv", "lan")


def votes_have_settled(done):
    witness = done.now.quorum.witness
    assert done.now.quorum.has_quorum
    assert not done.now.quorum.pending
    assert witness is None or witness["counted"] or not witness["votes"]


def has_settled(done, nodes):
    """The result of all that starts, joins or heals: see docs/reference/exit-codes.md."""
    votes_have_settled(done)
    for name in nodes:
        assert done.now.nodes[name].state in ("Up", "Paused")
        assert done.now.nodes[name].lease_s
        for volume in done.now.usable_volumes():
            [entry] = [row for row in done.now.volumes[volume].nodes if row["node"] == name]
            assert entry["access"] in ("direct", "redirected")
    for name in done.now.vms_in():
        vm = done.now.vms[name]
        if vm.wish == "on" and vm.node in nodes and not vm.reason:
            assert vm.power_state in ("Running", "Paused")


def networks_are_up(done):
    for network in done.now.networks.values():
        assert network.state == "Up"
        assert network.failed_interfaces == {}


@result_of(
    "node stop {}",
    on=Read.leavers,
    weight=0.4,
    restarts=first_argument,
    leaves=Health.NODE_STOPPED,
    needs=Health.WHOLE,
)
def stop_node(done, node):
    assert done.now.nodes[node].state == "Down"
    assert done.now.nodes[node].running_vms == []


def stopped(now):
    return [name for name, node in now.nodes.items() if node.stopped]


@result_of("node start {}", on=stopped, weight=5, needs=Health.NODE_STOPPED, leaves=Health.WHOLE)
def start_node(done, node):
    has_settled(done, [node])


def evictable(now):
    """An evicted node would take the files on its local storage with it."""
    return [
        node
        for node in now.nodes_in("Paused")
        if not now.nodes[node].vms and all(row.weight for row in now.nodes.values())
    ]


@result_of("node evict {} --yes", on=evictable, restarts=first_argument, needs=Health.WHOLE)
def evict(done, node):
    assert node not in done.now.nodes
    assert node not in [row["name"] for row in done.now.quorum.nodes]


@result_of(
    "node join {}",
    on=lambda now: [node for node in NODES if node not in now.nodes],
    weight=10,
    needs=Health.WHOLE,
)
def join(done, node):
    has_settled(done, [node])


@result_of("node weight {} 0", on=Read.spare_nodes, weight=0.3)
def take_vote(done, node):
    assert done.now.nodes[node].weight == 0
    assert done.now.nodes[node].votes == 0
    votes_have_settled(done)


@result_of(
    "node weight {} 1",
    on=lambda now: [name for name, node in now.nodes.items() if not node.weight],
    weight=5,
)
def give_vote(done, node):
    assert done.now.nodes[node].weight == 1
    votes_have_settled(done)


@result_of(
    "node set {} --numa-spanning {}", on=lambda now: each(now.members(), ("on", "off")), weight=0.3
)
def set_node(done, node, state):
    assert done.now.nodes[node].numa_spanning == (state == "on")


def other_mode(mode):
    return lambda now: [mode] if now.quorum.mode != mode else []


def free_witness_disk(now):
    disk = now.disk_of_size(WITNESS_BYTES)
    is_free = disk is not None and disk.role != "Witness"
    return [("NodeAndDiskMajority", disk.name)] if is_free else []


@result_of("quorum set {}", on=other_mode("NodeMajority"), weight=0.5)
@result_of(
    "quorum set {} --witness $DIR/share", on=other_mode("NodeAndFileShareMajority"), weight=0.5
)
@result_of("quorum set {} --witness {}", on=free_witness_disk)
def set_quorum(done, mode, disk=None):
    assert done.now.quorum.mode == mode
    assert (done.now.quorum.witness is None) == (mode == "NodeMajority")
    votes_have_settled(done)


@result_of(
    "cluster set QuorumArbitrationTimeMax={}",
    on=lambda now: (20, 30),
    needs=Health.ANSWERING,
    reads="cluster get QuorumArbitrationTimeMax",
    weight=0.5,
)
def set_property(done, value):
    assert done.further[0]["value"] == value


@result_of("network order {} {} {}", on=lambda now: permutations(NETWORKS), weight=0.7)
def order_networks(done, *order):
    assert done.now.migration_networks.order == list(order)


@result_of(
    "network set {} --metric {}",
    on=lambda now: each(["migration"], (800, 1100)),
    needs=Health.WHOLE,
    weight=0.7,
)
def set_metric(done, network, metric):
    assert done.now.networks[network].metric == metric


@result_of(
    "switch mac-range {0} --minimum 00155D0A0{1}00 --maximum 00155D0A0{1}FF",
    on=lambda now: [(node, now.nodes[node].id % 10) for node in now.members()],
    weight=0.2,
)
def set_mac_range(done, node, digit):
    assert done.now.nodes[node].mac_minimum == f"00155D0A0{digit}00"


def all_nodes(before):
    return before.nodes


@result_of(
    "cluster stop",
    on=lambda now: always(now) if now.leavers() else [],
    weight=0.3,
    needs=Health.WHOLE,
    leaves=Health.STOPPED,
    restarts=all_nodes,
)
def stop_cluster(done):
    assert done.now.status.state == "Stopped"
    for name in done.before.roles_in("Running"):
        assert done.now.vms[name].saved


@result_of("cluster start", on=always, weight=10, needs=Health.STOPPED, leaves=Health.WHOLE)
def start_cluster(done):
    assert done.now.status.state == "Running"
    has_settled(done, NODES)
