"""Liveness checks for single failures: each runs the cluster until the failure must have ended.

Call one right after the fault or request that it is about, with no other fault active. They use
only the store's rows, the acknowledgements that guests received and the keys on the disks.
"""

from collections.abc import Callable

from coordinator.store.group_rows import group_key
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.storage.san import SILENCE_S
from lab.verify.simulation.storage.volume_operators import volume_problems
from lab.verify.simulation.violation import Violation
from protocol.names import VmName

NETWORK_FAILOVER_S = 8.0
FAILOVER_S = 40.0
MOVE_S = 20.0
REGAIN_S = 20.0
PATH_FAILOVER_S = 10.0


def check_io_continues(cluster: SimCluster, vm: str) -> None:
    """L11: the guest's writes are acknowledged again while any network reaches the owner."""
    cluster.run(1.0)  # replies that were already on their way prove nothing
    entries = cluster.storage_checks.entries
    before = entries[vm]
    if not holds_within(cluster, NETWORK_FAILOVER_S, lambda: entries[vm] > before):
        raise Violation("L11", f"no write of {vm} was acknowledged for {NETWORK_FAILOVER_S:g} s")


def check_failover(cluster: SimCluster, vm: str, node: str) -> None:
    """L12: the VM of a dead node starts on `node`, which the placement rules choose."""
    if (owner := _next_owner(cluster, vm, FAILOVER_S)) != node:
        raise Violation("L12", f"{vm} failed over to {owner or 'no node'} instead of {node}")


def check_move(cluster: SimCluster, vm: str, node: str) -> None:
    """L13: an accepted move to `node`, which stays able to run the VM, ends there.

    If saving its memory fails, the move ends with the VM still running at its old epoch.
    """
    rows = cluster.checker.vms
    epoch = rows[vm]["epoch"]

    def has_ended() -> bool:
        group = cluster.store.get(group_key(VmName(vm))).value
        return bool(rows[vm]["live"]) and (group is None or group["move_to"] is None)

    if not holds_within(cluster, MOVE_S, has_ended):
        raise Violation("L13", f"the move of {vm} to {node} has not ended in {MOVE_S:g} s")
    if rows[vm]["owner"] != node and rows[vm]["epoch"] != epoch:
        raise Violation("L13", f"the move of {vm} to {node} ended on {rows[vm]['owner']}")


def check_disks_regained(cluster: SimCluster, node: str) -> None:
    """L14: a node whose key was preempted has direct access again, in the same incarnation."""
    machine = next(machine for name, machine in cluster.machines.items() if name == node)
    agent = machine.agent
    assert agent is not None
    assert agent.disks is not None
    assert cluster.san is not None
    disks, has_key = cluster.san.lun_of, cluster.storage_checks.has_key
    cluster.run(1.0)  # the preemption takes effect

    def is_back() -> bool:
        is_registered = all(has_key(disk, agent.incarnation) for disk in disks)
        return is_registered and not volume_problems(cluster)

    if not holds_within(cluster, REGAIN_S, is_back):
        raise Violation("L14", f"{agent.incarnation} has not regained its disks in {REGAIN_S:g} s")


def check_path_failover(cluster: SimCluster, vm: str) -> None:
    """L15: after the loss of one path, I/O continues under the same keys and the same epochs.

    A node without a key may register one: it learns of an earlier preemption only at its next I/O.
    """
    checks, san = cluster.storage_checks, cluster.san
    assert san is not None
    units = san.units.units
    registered = {
        (lun, _key_prefix(key))
        for lun, unit in units.items()
        for key in unit.reservations.keys.values()
    }

    def keys_of(lun: int) -> list[int]:
        keys = set(units[lun].reservations.keys.values())
        return sorted(key for key in keys if (lun, _key_prefix(key)) in registered)

    def keys_and_epochs() -> list[object]:
        keys = [keys_of(lun) for lun in units]
        return [*keys, *(row["epoch"] for row in checks.disks.values())]

    before = keys_and_epochs()
    cluster.run(SILENCE_S[1])
    entries = checks.entries[vm]
    if not holds_within(cluster, PATH_FAILOVER_S, lambda: checks.entries[vm] > entries + 1):
        raise Violation("L15", f"the writes of {vm} have not continued on the other path")
    if keys_and_epochs() != before:
        raise Violation("L15", f"losing one path changed {before} to {keys_and_epochs()}")


def _key_prefix(key: int) -> int:
    """Return the part of a key that names the incarnation. The last byte is its generation."""
    return key >> 8


def _next_owner(cluster: SimCluster, vm: str, within_s: float) -> str:
    """Run until the VM is started at a new epoch. Return its node, or "" on timeout."""
    rows = cluster.checker.vms
    epoch = rows[vm]["epoch"]
    if holds_within(cluster, within_s, lambda: rows[vm]["live"] and rows[vm]["epoch"] > epoch):
        return str(rows[vm]["owner"])
    return ""


def holds_within(cluster: SimCluster, within_s: float, holds: Callable[[], bool]) -> bool:
    return cluster.world.run_while(lambda: not holds(), cluster.world.now + within_s, 0.25)
