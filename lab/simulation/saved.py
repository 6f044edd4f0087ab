"""Saved VMs of a simulated lab: files that take time to be written, and may never be whole."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from agent import events
from agent.actions import CreateVm
from agent.vm.save_events import RemoveState, StateNotWritten, StateWritten, WriteState
from lab.simulation.guest import SimWorker
from lab.simulation.invariants.votes import Violation
from protocol.names import Epoch, VmName, VmSpec

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

WRITE_S = (0.05, 2.0)
FAILS = 0.1
"""How often there is no room for the file."""


@dataclass(frozen=True, slots=True)
class SavedFile:
    epoch: Epoch
    pages: tuple[int, ...]
    entries: int
    """How many entries the guest had counted, if it writes a ledger."""


class SavedFiles:
    """Those on volumes, which all nodes read, and those of single nodes."""

    def __init__(self) -> None:
        self._files: dict[tuple[str, VmName], SavedFile] = {}

    def put(self, node: str, vm: VmName, spec: VmSpec, file: SavedFile) -> None:
        self._files["" if spec.home else node, vm] = file

    def read(self, node: str, vm: VmName, spec: VmSpec) -> SavedFile | None:
        """What the VM left last, as far as `node` can read it."""
        assert spec.saved is not None, vm
        file = self._files.get(("" if spec.home else node, vm))
        return file if file is not None and file.epoch == spec.saved.epoch else None

    def remove(self, node: str, vm: VmName, spec: VmSpec) -> None:
        self._files.pop(("" if spec.home else node, vm), None)


def perform(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
    """How a simulated agent carries out what its core wants of saved states."""

    def write(action: WriteState) -> None:
        worker = agent.vms.worker(action.vm)
        if worker is not None:
            random = agent.machine.random
            takes_s, fails = random.uniform(*WRITE_S), random.random() < FAILS
            agent.later(takes_s, _written, agent, worker, action, tuple(worker.pages), fails)

    def remove(action: RemoveState) -> None:
        agent.cluster.saved.remove(agent.node, action.vm, action.spec)

    return {WriteState: write, RemoveState: remove}


def _written(
    agent: "SimAgent", worker: SimWorker, action: WriteState, pages: tuple[int, ...], fails: bool
) -> None:
    if agent.vms.worker(action.vm) is not worker:
        return  # it was ended meanwhile, and its file was never whole
    if tuple(worker.pages) != pages:
        raise Violation("I32", f"{action.vm} ran on {worker.incarnation} while it was being saved")
    if fails:
        return agent.feed(StateNotWritten(action.vm, "there is no room for it"))
    ledger, spec = agent.vms.ledger(action.vm), worker.spec
    entries = 0 if ledger is None else ledger.entries
    agent.cluster.saved.put(agent.node, action.vm, spec, SavedFile(action.epoch, pages, entries))
    agent.feed(StateWritten(action.vm))


def restore(agent: "SimAgent", order: CreateVm, worker: SimWorker) -> SavedFile | None:
    """The pages into a worker whose guest stands; None if there is no such file."""
    file = agent.cluster.saved.read(agent.node, order.vm, order.spec)
    if file is not None:
        worker.pages, worker.is_cold, worker.is_restored = list(file.pages), False, True
    return file


def not_there(vm: VmName) -> events.VmFailed:
    return events.VmFailed(vm, "its saved state is not there")
