"""What an operator may ask for now. A refusal names what is wrong and what would be right."""

from collections.abc import Mapping

from coordinator.groups import processors
from coordinator.groups.placement import (
    best_node,
    free_bytes,
)
from coordinator.groups.vm_checks import check_receiving, no_room, too_little
from coordinator.migration import options
from coordinator.networks import switches
from coordinator.preconditions import taking_part, unknown_node, unknown_vm
from coordinator.requests import Declined
from coordinator.storage.vm import files, requirements
from coordinator.storage.vm.requirements import check_source
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import Scene
from protocol.errors import Refused
from protocol.migration_options import Travel
from protocol.names import POLICIES, NodeName, VmName

NOTHING_KEPT: Mapping[NodeName, int] = {}


def busy_with(scene: Scene, node: NodeName) -> AttemptRow | None:
    """A migration for whose end `node` waits before it takes part in another: 2008 R2 allows one at
    a time.
    """
    attempts = taking_part(scene, node)
    return attempts[0] if len(attempts) >= options.places(scene.book) else None


def check_policy(policy: str) -> Declined | None:
    """No name means the default. A node's own policy, with a dot in its name, is for the source to
    judge, if only once memory is reserved, and so are the numbers after a colon.
    """
    name = policy.partition(":")[0]
    if not policy or name.lower() in POLICIES or "." in name:
        return None
    sentence = (
        f"There is no migration policy {name!r}: choose one of {', '.join(POLICIES)}, or a node's"
        " own by its name with a dot."
    )
    return Declined(422, "unknown-policy", sentence)


def there_already(vm: VmRow) -> Declined:
    sentence = f"VM {vm.name} is on node {vm.owner} already: choose another node."
    return Declined(409, "same-node", sentence)


def check_travel(travel: Travel) -> Declined | None:
    """Why nobody can let pages travel so."""
    try:
        travel.refuse()
    except Refused as exc:
        return Declined(422, "bad-travel", str(exc))
    return None


def check_place(
    scene: Scene, node: NodeName, kept: Mapping[NodeName, int] = NOTHING_KEPT
) -> Declined | None:
    """Why `node` cannot take part in one more migration; `kept` places are for others."""
    places = options.places(scene.book)
    attempt = busy_with(scene, node)
    if attempt is not None:
        many = "one" if places == 1 else str(places)
        sentence = (
            f"Node {node} takes part in migration attempt {attempt.id} of VM {attempt.vm}, and a"
            f" node takes part in {many} at a time: wait for its end."
        )
        return Declined(409, "node-busy", sentence)
    if kept.get(node) and len(taking_part(scene, node)) + kept[node] >= places:
        sentence = f"Node {node} is kept for a migration that waits before this one: wait, too."
        return Declined(409, "node-busy", sentence)
    return None


def check_target(
    scene: Scene, vm: VmRow, target: NodeName, kept: Mapping[NodeName, int] = NOTHING_KEPT
) -> Declined | None:
    """Why `vm` cannot go to `target` now."""
    if target == vm.owner:
        return there_already(vm)
    if refusal := requirements.check_may_leave(scene, vm):
        return refusal
    if refusal := check_receiving(scene, target) or check_place(scene, target, kept):
        return refusal
    if not scene.book.group(vm.name).may_be_on(target):
        sentence = f"Node {target} is no possible owner of {vm.name}: choose one that is."
        return Declined(409, "not-possible-owner", sentence)
    if refusal := switches.check(scene, target, vm.name, vm.spec):
        return refusal
    if refusal := processors.check(scene, target, vm):
        return refusal
    if refusal := files.check_reached(scene, target, vm.spec):
        return refusal
    if free_bytes(scene, target) < vm.spec.memory_bytes:
        return too_little(scene, target, vm.spec.memory_bytes)
    return None


def migration_target(
    scene: Scene,
    vm: VmName,
    target: NodeName | None,
    kept: Mapping[NodeName, int] = NOTHING_KEPT,
) -> tuple[VmRow, NodeName] | Declined:
    """The checks of S1 and S2, in the order in which a person would want to hear of them."""
    row = scene.book.vms.get(vm)
    if row is None:
        return unknown_vm(scene, vm)
    if target is not None and target not in scene.book.nodes:
        return unknown_node(scene, target)
    if target is not None and target == row.owner and row.live:
        return check_source(scene, row) or check_target(scene, row, target) or (row, target)
    if refusal := check_source(scene, row) or check_place(scene, row.owner, kept):
        return refusal
    if refusal := requirements.check_may_leave(scene, row):
        return refusal
    if target is not None:
        return check_target(scene, row, target, kept) or (row, target)
    busy = {node for node in scene.book.nodes if check_place(scene, node, kept) is not None}
    away = files.without_volumes(scene, row.spec) | processors.without(scene, row.spec)
    away |= {row.owner}
    group, size = scene.book.group(vm), row.spec.memory_bytes
    chosen = best_node(scene, size, busy | away, None, group)
    if chosen is not None:
        return row, chosen
    later = best_node(scene, size, away, None, group)
    refusal = None if later is None else check_place(scene, later, kept)
    refusal = refusal or switches.check_anywhere(scene, vm, row.spec, row.owner)
    return refusal or processors.check_anywhere(scene, row) or no_room(scene, size)
