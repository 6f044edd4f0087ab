"""What the moves that are under way will do to each node. Placement counts it in advance."""

from collections import Counter
from collections.abc import Iterator, Mapping

from coordinator.groups import capacity
from coordinator.store.cache import StoreCache
from coordinator.txn.state import CoreState
from protocol.names import Decision, NodeName, VmName
from protocol.naming import name_key


class OpenMoves:
    """The moves of all VMs but `placed`. `planned` adds moves that a forecast assumes.

    A move may still fail, so its VM keeps its memory and its classes on the source too.
    """

    def __init__(
        self, state: CoreState, placed: VmName, planned: Mapping[VmName, NodeName]
    ) -> None:
        cache = state.cache
        self.reserved_bytes = capacity.reserved_bytes(state)
        self.gained_groups: Counter[NodeName] = Counter()
        self.arriving_classes: set[tuple[NodeName, str]] = set()
        """Each target with the `name_key` of an anti-affinity class."""

        live = dict(_live_migrations(cache))
        for name, target in {**planned, **dict(_other_moves(cache)), **live}.items():
            vm = cache.vms.get(name)
            if vm is None or name == placed or target == vm.owner:
                continue
            self.gained_groups[target] += 1
            self.gained_groups[vm.owner] -= 1
            for class_name in cache.group(name).names("AntiAffinityClassNames"):
                self.arriving_classes.add((target, name_key(class_name)))
            if name not in live:  # a live migration has reserved its memory already
                self.reserved_bytes[target] = self.reserved_bytes.get(target, 0) + vm.counted_bytes


def _live_migrations(cache: StoreCache) -> Iterator[tuple[VmName, NodeName]]:
    for attempt in cache.unclosed.values():
        if attempt.decision is Decision.OPEN and attempt.target is not None:
            yield attempt.vm, attempt.target


def _other_moves(cache: StoreCache) -> Iterator[tuple[VmName, NodeName]]:
    """Yield the VMs that are being saved or stopped for a move.

    One that has stopped is placed anew, in the order of priority, so it holds no room meanwhile.
    """
    by_target = cache.group_index.by_move_target
    for target in by_target.keys():  # noqa: SIM118 - an Index is not iterable
        for group in by_target[target]:
            if group.name in cache.vms and cache.vms[group.name].live:
                yield group.name, target
