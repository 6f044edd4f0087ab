"""Mutants that each break one safety rule of checkpoints."""

from dataclasses import replace

from agent.vm.checkpoints.io.files import CheckpointFiles
from agent.vm.checkpoints.io.job import CheckpointJob
from protocol.checkpoints.jobs import JobKind
from protocol.checkpoints.tree import NO_TREE, Cleanup, Tree
from tests.mutants import instead


def open_the_disks_that_the_database_names():
    async def chains(self, spec):
        return [self.chain(NO_TREE, disk) for disk in spec.disks]

    return instead(CheckpointFiles, "chains", lambda _: chains)


def commit_before_the_files_exist():
    def mutate(create):
        async def mutated(self, old, new):
            await self._commit(new)
            await create(self, old, new)

        return mutated

    return instead(CheckpointJob, "_create_files", mutate)


def resume_on_the_frozen_layer():
    async def mutated(self, guest, tree):
        pass

    return instead(CheckpointJob, "_switch_layers", lambda _: mutated)


def keep_the_saved_state_through_an_apply():
    return instead(Tree, "is_applying", lambda _: False)


def remove_the_saved_state_before_the_commit():
    def mutate(stage):
        async def mutated(self, new):
            await self._files.store.remove_state(self._files.volume, "/a/saved")
            await stage(self, new)

        return mutated

    return instead(CheckpointJob, "_stage_apply", mutate)


def record_a_merge_before_it_is_done():
    def mutate(merge):
        async def mutated(self, tree, layer, on_progress):
            await self._commit(tree.after(Cleanup(layer, merges=True)))
            await merge(self, tree, layer, on_progress)

        return mutated

    return instead(CheckpointJob, "_merge", mutate)


def merge_into_a_parent_with_other_children():
    return instead(Tree, "children", lambda children: lambda *args: children(*args)[:1])


def merge_into_a_base_that_a_checkpoint_has():
    return instead(Tree, "_is_in_use", lambda _: lambda *args: False)


def _with_order(change):
    def mutate(run):
        async def mutated(self):
            self._order = change(self._order, await self._read())
            self._job = self._order.job
            await run(self)

        return mutated

    return instead(CheckpointJob, "_run", mutate)


def carry_out_a_repeated_job():
    return _with_order(lambda order, tree: replace(order, attempt=1))


def ignore_the_revision():
    return _with_order(
        lambda order, tree: replace(order, job=replace(order.job, base=tree.revision))
    )


def restore_memory_after_the_guest_has_run():
    def change(order, tree):
        is_repeat = order.job.kind is JobKind.APPLY and order.attempt > 1
        return replace(order, epoch=tree.applied_epoch) if is_repeat else order

    return _with_order(change)
