"""Simulated saved-state files. Writing one takes time, and can fail or be interrupted."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from agent import events
from agent.actions import CreateVm
from agent.vm.save_events import RemoveState, StateNotWritten, StateWritten, WriteState
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.violation import Violation
from protocol.names import Epoch, VmName, VmSpec

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

WRITE_S = (0.05, 2.0)
FAILURE_PROBABILITY = 0.1
"""Probability that a save fails for lack of space."""


@dataclass(frozen=True, slots=True)
class SavedFile:
    epoch: Epoch
    pages: tuple[int, ...]
    entries: int
    """The guest's ledger entry count; 0 without a ledger."""


class SavedFiles:
    """All saved-state files: shared if the VM is on a volume, otherwise local to a node."""

    def __init__(self) -> None:
        self._files: dict[tuple[str, VmName], SavedFile] = {}

    def put(self, node: str, vm: VmName, spec: VmSpec, file: SavedFile) -> None:
        self._files["" if spec.home else node, vm] = file

    def read(self, node: str, vm: VmName, spec: VmSpec) -> SavedFile | None:
        """Return the saved state that `spec` refers to, or None if `node` has no such file."""
        assert spec.saved is not None, vm
        file = self._files.get(("" if spec.home else node, vm))
        return file if file is not None and file.epoch == spec.saved.epoch else None

    def remove(self, node: str, vm: VmName, spec: VmSpec) -> None:
        self._files.pop(("" if spec.home else node, vm), None)


def handlers(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
    """Return the agent's action handlers for saved states."""

    def write(action: WriteState) -> None:
        worker = agent.vms.worker(action.vm)
        if worker is not None:
            random = agent.machine.random
            duration_s, fails = random.uniform(*WRITE_S), random.random() < FAILURE_PROBABILITY
            fails &= agent.cluster.config.saves_can_fail
            agent.call_later(
                duration_s, _finish_write, agent, worker, action, tuple(worker.pages), fails
            )

    def remove(action: RemoveState) -> None:
        agent.cluster.saved.remove(agent.node, action.vm, action.spec)

    return {WriteState: write, RemoveState: remove}


def _finish_write(
    agent: "SimAgent", worker: SimWorker, action: WriteState, pages: tuple[int, ...], fails: bool
) -> None:
    if agent.vms.worker(action.vm) is not worker:
        return  # the VM was destroyed before the file was complete
    if tuple(worker.pages) != pages:
        raise Violation("I32", f"{action.vm} ran on {worker.incarnation} while it was being saved")
    if fails:
        return agent.feed(StateNotWritten(action.vm, "not enough disk space"))
    ledger, spec = agent.vms.ledger(action.vm), worker.spec
    entries = 0 if ledger is None else ledger.entries
    agent.cluster.saved.put(agent.node, action.vm, spec, SavedFile(action.epoch, pages, entries))
    agent.feed(StateWritten(action.vm))


def restore(agent: "SimAgent", order: CreateVm, worker: SimWorker) -> SavedFile | None:
    """Load the saved pages into a paused worker. Return the file, or None if it is missing."""
    file = agent.cluster.saved.read(agent.node, order.vm, order.spec)
    if file is not None:
        worker.pages, worker.is_cold, worker.is_restored = list(file.pages), False, True
    return file


def missing_state_event(vm: VmName) -> events.VmFailed:
    return events.VmFailed(vm, "its saved state is missing")
