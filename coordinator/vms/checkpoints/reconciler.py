"""Opens the job that tidies a VM's checkpoints when one is due. `coordinator.jobs` runs it."""

from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from coordinator.vms.checkpoints import workers
from coordinator.vms.checkpoints.endings import ForgetDiscarded
from protocol.messages.checkpoints import DropCheckpoints


class CheckpointReconciler:
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def reconcile(self, vm: VmRow) -> bool:
        """Return whether the VM's checkpoints have work left."""
        state, held = self._context.state, vm.checkpoints
        if held.job is not None or not held.needs_cleanup:
            return held.job is not None
        if not vm.spec.home:
            self._drop_memory(vm)
        elif workers.is_cleanup_due(state, vm):
            self._context.writer.put(workers.AssignJob(vm.name))
        return True

    def _drop_memory(self, vm: VmRow) -> None:
        """Tell all nodes. One that is down keeps the file, which nothing refers to."""
        state, ids = self._context.state, vm.checkpoints.tree.discarded
        for agent in state.agents:
            if agent.welcomed:
                self._context.send(
                    agent, DropCheckpoints(*self._context.header(agent), folder=vm.folder, ids=ids)
                )
        self._context.writer.put(ForgetDiscarded(vm.name, ids))
