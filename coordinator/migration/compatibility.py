"""Compare-VM: the refusals that a move or an import would meet now. Nothing is changed.

They come from the checks of the real requests. Those stop at the first refusal, so all the
placement rules that the node breaks are listed after it.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from coordinator.events import RequestId
from coordinator.groups import placement_rules, processors
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.migration import admission, with_storage
from coordinator.requests import Declined
from coordinator.storage.vm import moves
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from coordinator.vms.reconfigure import MoveStoppedVm, MoveStoppedVmPlan
from coordinator.vms.transfers import ImportVm, ImportVmPlan
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.vm_files import node_of

_NO_REQUEST = RequestId(0)


def of_move(state: CoreState, vm: VmRow, target: NodeName, storage: str = "") -> list[Declined]:
    """Return what keeps the VM from moving to `target`, with its files if `storage` is given."""
    if target == vm.owner:
        return [admission.same_node_error(vm)]
    if not storage:
        return _refusals(_move_checks(state, vm, target))
    moving = moves.begin(state, vm, storage, target)
    if isinstance(moving, Declined):
        return _refusals([moving, *_broken_rules(state, vm, target, placement_rules.ON_FILES)])
    arriving = with_storage.as_arriving(moving)
    if vm.is_off:
        # Its files are not on their new volumes yet.
        ignoring = {placement_rules.has_usable_volumes}
        return _refusals(_broken_rules(state, arriving, target, ignoring))
    release = moves.check_shared_nothing(state, vm.name) if node_of(storage) is not None else None
    return _refusals([release, *_move_checks(state, arriving, target)])


def _move_checks(state: CoreState, vm: VmRow, target: NodeName) -> Iterator[object]:
    if vm.is_off:
        yield MoveStoppedVmPlan(_NO_REQUEST, MoveStoppedVm(vm.name, target)).prepare(state)
    else:
        yield admission.migration_target(state, vm.name, target, row=vm)
    yield from _broken_rules(state, vm, target)


def _broken_rules(
    state: CoreState, vm: VmRow, target: NodeName, ignoring: Collection[placement_rules.Check] = ()
) -> list[Declined]:
    arrival = Arrival.AT_REST if vm.is_off else Arrival.LIVE
    soon = vm.is_off and vm.clustered  # as for the move of a group
    return Candidates(state, vm, arrival, soon=soon, ignoring=ignoring).refusals(target)


def of_import(state: CoreState, request: ImportVm, node: NodeName) -> tuple[VmRow, list[Declined]]:
    """Return the VM that an import on `node` would create, and what keeps it from doing so.

    If the import is refused, the VM's files have no place yet.
    """
    create = request.create
    result = ImportVmPlan(_NO_REQUEST, request).prepare(state)
    if isinstance(result, WriteSet):
        planned = VmRow.read(dict(result.puts)[vm_key(create.vm)])
        # Such a VM can be imported, but it could not resume.
        saved_state = processors.check(state, node, planned) if planned.spec.saved else None
        return replace(planned, transfer=None), _refusals([saved_state])
    planned = VmRow(create.vm, create.spec, node, clustered=False, settings=create.settings)
    candidates = Candidates(state, planned, Arrival.NEW, ignoring=placement_rules.ON_FILES)
    return planned, _refusals([result, *candidates.refusals(node)])


def _refusals(results: Iterable[object]) -> list[Declined]:
    """Return the first refusal of each code. A busy node only makes a migration wait."""
    by_code: dict[str, Declined] = {}
    for result in results:
        if isinstance(result, Declined) and result.code != ErrorCode.NODE_BUSY:
            by_code.setdefault(result.code, result)
    return list(by_code.values())
