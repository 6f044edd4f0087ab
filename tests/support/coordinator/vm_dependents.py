"""Shared set-up for tests of `coordinator/storage/vm/dependents.py`."""

from dataclasses import replace

from coordinator.store.interface import pack
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StopVm
from protocol.messages import ListedVhd
from tests.coordinator.storage.clusters import SQL, A, on_volume
from tests.support.coordinator.storage_reconciliation import MIB, Cluster


class Lab(Cluster):
    """sql01 and web are off, and Volume1 has two detached disks."""

    def __init__(self):
        super().__init__()
        self.ask(StopVm(SQL))
        self.ask(CreateVm("web", replace(on_volume(), disks=()), A, False))
        self.one.vhds += [ListedVhd("loose.vhd", MIB), ListedVhd("spare.vhd", MIB)]
        self.relist()

    @property
    def state(self):
        return self.world.core.state

    def relist(self):
        self.state.reconciled_volumes.clear()
        self.world.after(2)
        for agent in self.world.agents.values():
            agent.creates_disks = False

    def store(self, key, **fields):
        """Change a row behind the leader's back, as a restore does."""
        self.world.store._write([(key, pack({**self.world.row(key), **fields}))])
        self.state.cache.apply_row(self.world.store.get(key))

    def set_tree(self, tree):
        vm = self.vm
        self.store(
            f"vm/{SQL}", **replace(vm, checkpoints=replace(vm.checkpoints, tree=tree)).data()
        )


def unread_drive(lab, path):
    agent = lab.state.agents.by_node("c")
    agent.hello = replace(agent.hello, has_local_storage=True)
    lab.state.reconciled_volumes.add("c:")  # so that no listing is requested
    lab.store("node/c", is_unread=True)
