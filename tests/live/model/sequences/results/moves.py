"""Migrations of every kind, drains and failbacks."""

from protocol.windows.personalities import Feature
from tests.live.model.sequences.reads import Read
from tests.live.model.sequences.table import Health, first_argument, result_of
from tests.support.needs import POST_COPY_IF_POSSIBLE


def with_targets(now, names):
    return [(vm, node) for vm in names for node in now.other_nodes(now.vms[vm].node)]


def live_moves(now):
    return with_targets(now, now.roles_in("Running"))


def is_live_migrated(done, vm, node):
    assert done.now.vms[vm].node == node
    assert done.now.vms[vm].state == "Online"
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state
    assert done.now.vms[vm].attempt is None
    assert vm in done.now.nodes[node].vms


def took_preferred_network(done, network):
    if done.health is Health.WHOLE:
        order = done.before.migration_networks
        assert network == next(name for name in order.order if name not in order.banned)


@result_of(
    "migrate {} --to {}",
    "migrate {} --to {} --policy " + POST_COPY_IF_POSSIBLE,
    "migrate {} --to {} --streams 2 --compress zstd --verify full",
    on=live_moves,
    weight=2,
)
@result_of("migrate {} --to {}", on=lambda now: with_targets(now, now.roles_in("Paused")))
def migrate(done, vm, node):
    is_live_migrated(done, vm, node)
    took_preferred_network(done, done.answer["network"])


@result_of(
    "lab.migrate {} {}",
    on=live_moves,
    weight=6,
    call=lambda lab, vm, node: lab.migrate(vm, to=node),
)
def migrate_in_python(done, vm, node):
    assert done.answer.outcome == "completed", done.answer.reason
    is_live_migrated(done, vm, node)
    took_preferred_network(done, done.answer.network)


def moves_with_storage(now):
    if not now.supports(Feature.SHARED_NOTHING_MIGRATION):
        return []
    unclustered = [vm for vm in now.vms_in("Running") if not now.vms[vm].clustered]
    return [
        (vm, node, place)
        for vm, node in with_targets(now, unclustered)
        for place in (f"{node}:/VMs", *now.usable_volumes())
        if place != now.vms[vm].home
    ]


@result_of("migrate {} --to {} --storage {}", on=moves_with_storage, weight=4)
def migrate_with_storage(done, vm, node, place):
    is_live_migrated(done, vm, node)
    assert done.now.vms[vm].shared_storage == (place in done.now.volumes)


def group_moves(now):
    return with_targets(now, now.roles_in("Running", "Off", "Saved"))


@result_of("group move {} --to {}", on=group_moves, weight=2)
@result_of(
    "group move {} --to {} --type turnoff", on=live_moves, weight=0.5, restarts=first_argument
)
def move_group(done, vm, node):
    assert done.now.groups[vm].owner == node
    assert done.now.vms[vm].node == node
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


@result_of(
    "group move 'Cluster Group' --to {}",
    on=lambda now: now.other_nodes(now.groups["Cluster Group"].owner),
)
def move_core_group(done, node):
    assert done.now.groups["Cluster Group"].owner == node
    assert done.now.groups["Cluster Group"].state == "Online"


@result_of("drain {}", "node pause {} --drain", on=Read.leavers)
def drain(done, node):
    assert done.now.nodes[node].state == "Paused"
    assert done.now.nodes[node].drain_status == "Completed"
    for name in done.before.roles_in():
        assert done.now.vms[name].node != node
    for name in done.before.vms_in("Running"):
        assert done.now.vms[name].power_state == "Running"
    for name in done.now.usable_volumes():
        assert done.now.volumes[name].owner != node


@result_of("node pause {}", on=Read.spare_nodes, weight=0.5)
def pause_node(done, node):
    assert done.now.nodes[node].state == "Paused"


def paused(now):
    return now.nodes_in("Paused")


@result_of("resume {}", "node resume {}", on=paused, weight=2)
@result_of(
    "resume {} --failback Immediate",
    on=lambda now: paused(now) if now.are_all_served() else [],
    weight=5,
)
def resume_node(done, node):
    assert done.now.nodes[node].state == "Up"
    assert done.now.nodes[node].drain_status == "NotInitiated"
    assert done.now.nodes[node].failback_status != "InProgress"
    for name in done.before.vms_in("Running"):
        assert done.now.vms[name].power_state == "Running"
        assert done.now.vms[name].attempt is None
