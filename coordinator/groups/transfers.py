"""Export and import: the transactions that begin and end a copy of a VM's files to or from a folder
outside the cluster. The VM is off, or saved, for as long as that lasts.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.lifecycle import Create
from coordinator.groups.processors import fitted
from coordinator.requests import CreateVm, Declined
from coordinator.storage.vm import delete_cleanup, requirements
from coordinator.store.group_rows import group_key
from coordinator.store.rows import VmRow, vm_key
from coordinator.store.tombstones import DeletedRow, deleted_key
from coordinator.store.transfer_rows import Transfer
from coordinator.txn.state import Scene
from coordinator.txn.writer import Draft, RequestPlan
from protocol.names import Epoch, NodeName, Outcome, SavedState, VmName
from protocol.processors import PROCESSORS


def _copier(scene: Scene, vm: VmRow) -> Agent | Declined:
    """The node that has the VM if it can, else any that reaches its files."""
    only = requirements.only_node(scene, vm)
    for node in (vm.owner, *sorted(scene.book.nodes)):
        agent = scene.agents.at(node)
        if agent is None or not agent.welcomed or only not in (None, node):
            continue
        if not vm.spec.volumes or requirements.is_reached(scene, node, vm.spec):
            return agent
    sentence = f"No node that is connected reaches the files of VM {vm.name}: wait until one does."
    return Declined(409, "volume-not-reached", sentence)


def _number(scene: Scene) -> int:
    """That of its first event: never used before, not even for another VM of the same name."""
    return scene.book.counter.events + 1


def _answer(scene: Scene, vm: VmName) -> dict[str, Any]:
    row = scene.book.vms.get(vm)
    return {"vm": vm, "transfer": 0 if row is None or row.transfer is None else row.transfer.number}


@dataclass(frozen=True, slots=True)
class Export(RequestPlan):
    """Everything of a VM that is off goes into a new folder."""

    request: RequestId
    vm: VmName
    folder: str

    def draft(self, scene: Scene) -> Draft | Declined:
        vm = scene.book.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(scene, self.vm)
        if vm.live or (vm.on and not vm.failed):
            sentence = f"VM {vm.name} is not off: save it or stop it, then export it."
            return Declined(409, "vm-on", sentence)
        if refusal := preconditions.check_at_rest(vm):
            return refusal
        agent = _copier(scene, vm)
        if isinstance(agent, Declined):
            return agent
        words = _number(scene), self.folder, False, agent.node, agent.incarnation, scene.wall
        note = entries.transfer_begun(vm.name, agent.node, self.folder, False)
        row = replace(vm, on=False, transfer=Transfer(*words))
        return Draft(puts=((vm_key(vm.name), row.data()),), notes=(note,))

    def answer(self, scene: Scene) -> dict[str, Any]:
        return _answer(scene, self.vm)


@dataclass(frozen=True, slots=True)
class Import(RequestPlan):
    """A new VM whose files come from `folder`; `saved`: the epoch under which it was saved."""

    request: RequestId
    body: CreateVm
    folder: str
    processor: str = ""
    saved: Epoch | None = None

    def draft(self, scene: Scene) -> Draft | Declined:
        draft = Create(self.request, replace(self.body, start=False)).draft(scene)
        if isinstance(draft, Declined):
            return draft
        key = vm_key(self.body.vm)
        made = VmRow.read(dict(draft.puts)[key])
        row = self._with_memory(made)
        agent = _copier(scene, row)
        if isinstance(agent, Declined):
            return agent
        words = _number(scene), self.folder, True, agent.node, agent.incarnation, scene.wall
        row = replace(row, owner=agent.node, transfer=Transfer(*words))
        puts = tuple((k, row.data() if k == key else value) for k, value in draft.puts)
        note = entries.transfer_begun(row.name, agent.node, self.folder, True)
        return replace(draft, puts=puts, notes=(*draft.notes, note))

    def _with_memory(self, row: VmRow) -> VmRow:
        """What was saved goes on with the processor that it had."""
        given = PROCESSORS.get(self.processor)
        if self.saved is None:
            return row
        spec = row.spec if given is None else fitted(row.spec, given)
        node = NodeName("") if spec.home else row.owner
        return replace(row, spec=replace(spec, saved=SavedState(self.saved, node)))

    def answer(self, scene: Scene) -> dict[str, Any]:
        return _answer(scene, self.body.vm)


@dataclass(frozen=True, slots=True)
class EndTransfer(RequestPlan):
    """It is over. Of an import that failed nothing is left: its VM goes, too. Without a number the
    one that is open.
    """

    vm: VmName
    number: int | None
    reason: str = ""
    cancelled: bool = False
    request: RequestId | None = None

    def draft(self, scene: Scene) -> Draft | Declined | None:
        vm = scene.book.vms.get(self.vm)
        transfer = None if vm is None else vm.transfer
        if vm is None or transfer is None or not transfer.is_open:
            return None if self.request is None else self._too_late()
        if self.number not in (None, transfer.number):
            return None
        done = Outcome.CANCELLED if self.cancelled else Outcome.FAILED
        ended = replace(
            transfer,
            outcome=done if self.reason else Outcome.COMPLETED,
            reason=self.reason,
            ended_at=scene.wall,
        )
        note = entries.transfer_ended(
            vm.name, transfer.node, transfer.folder, transfer.inwards, self.reason
        )
        if transfer.inwards and self.reason:
            left = DeletedRow(vm.name, vm.epoch, delete_cleanup.disks_of(scene, vm.spec))
            puts = ((deleted_key(vm.name), left.data()),)
            group = (group_key(vm.name),) if vm.name in scene.book.groups else ()
            return Draft(puts=puts, deletes=(vm_key(vm.name), *group), notes=(note,))
        puts = ((vm_key(vm.name), replace(vm, transfer=ended).data()),)
        return Draft(puts=puts, notes=(note,))

    def _too_late(self) -> Declined:
        sentence = f"VM {self.vm} is neither exported nor imported now: there is nothing to cancel."
        return Declined(409, "no-transfer", sentence)

    def answer(self, scene: Scene) -> dict[str, Any]:
        return _answer(scene, self.vm)
