"""Faults of what a script does with files: a job fails half-way, or a volume is nearly full."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Self

from cli.paths import path
from protocol.api.vms import Vm
from protocol.client.calls import Call
from protocol.io.breakpoints import JobKind
from protocol.units import MIB
from protocol.workload import DISK_WORKLOADS, part_names
from windows.rehearsal.faults.case import Case, Excuses
from windows.rehearsal.faults.injector import Injector, Unfit
from windows.rehearsal.findings import Cure
from windows.rehearsal.run import Run, is_about
from windows.rehearsal.writes import Effect, has_effect

JOBS: dict[Effect, JobKind] = {
    Effect.EXPORT: "export",  # first, because the export of a running VM takes a checkpoint too
    Effect.CHECKPOINT: "checkpoint",
    Effect.MOVE_STORAGE: "move",
}

FILLER = "other-data.vhd"
FREE_BYTES_MIN = MIB // 4
"""A full volume keeps between this and 1 MiB more, which is enough for its own records."""


@dataclass(frozen=True, kw_only=True)
class JobFails(Case):
    fault = "job-fails"
    summary = "the work of {call} fails after it has begun"
    advice = "Stop unless the work has completed. For a job, use Receive-Job -ErrorAction Stop."
    unfit = "the script makes no export, checkpoint or storage move"

    kind: JobKind = "export"

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        for effect, kind in JOBS.items():
            if has_effect(call, effect):
                yield cls(call=call, kind=kind)
                return

    async def arm(self, injector: Injector) -> None:
        await injector.arm("job-fails", "", self.trigger, kind=self.kind, leaves_remains=True)


class JobFailsWhileOff(JobFails):
    """A running VM holds its files open, which hides that a script would delete them."""

    fault = "job-fails-off"
    summary = "{case.vm} is off, and the work of {call} fails after it has begun"
    unfit = "the script makes no export, checkpoint or storage move of a VM that is off"
    is_follow_up = True

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        for name, vm in clean.before.vms.items():
            if vm.is_running and is_about(call, name):
                yield from (replace(case, vm=name) for case in super().at_call(clean, call))

    async def arm(self, injector: Injector) -> None:
        await injector.cluster.api.post(path("vms", self.vm, "stop"))
        await injector.settle()
        await super().arm(injector)


class ExportFailsOnce(JobFails):
    """A nightly backup may report a failure, and yet count its remains as a backup next time."""

    fault = "export-fails-once"
    summary = "the export of {call} fails, and the script is run again"
    unfit = "no run has deleted an older export"
    script_runs = 2
    cures: ClassVar = {Cure.DELETE_LAST: Cure.SKIP_INCOMPLETE}

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        if has_effect(call, Effect.EXPORT) and any(
            item.kind == "export" for item in clean.before.items_not_in(clean.after)
        ):
            yield cls(call=call)


class VolumeFull(Case):
    fault = "volume-full"
    summary = "the shared volumes have about 1 MB free"
    advice = "Check the volume's free space first, and stop if the files could not be written."
    unfit = "the script adds no disk or checkpoint to a shared volume"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        effects = (Effect.CHECKPOINT, Effect.MOVE_STORAGE, Effect.FILL_DISK)
        takes_space = any(has_effect(call, *effects) for call in clean.changes) or any(
            item.kind == "disk" for item in clean.after.items_not_in(clean.before)
        )
        if takes_space and any(item.kind == "volume" for item in clean.before.items):
            yield cls()

    async def arm(self, injector: Injector) -> None:
        api = injector.cluster.api
        spared = _growing_volumes(await api.get("/vms"))
        volumes = [row for row in await api.get("/volumes") if row["name"] not in spared]
        if not volumes:
            raise Unfit("each volume has a growing disk, whose VM a full volume would pause")
        for volume in volumes:
            if volume["free_bytes"] is None:
                raise Unfit(f"the free space of {volume['name']} is not known")
            size_bytes = (volume["free_bytes"] - FREE_BYTES_MIN) // MIB * MIB
            if size_bytes > 0:
                await api.post("/vhds", {"path": f"{volume['name']}/{FILLER}", "size": size_bytes})
        await injector.settle()

    def excuses(self, clean: Run, run: Run) -> Excuses:
        fillers = frozenset(str(item) for item in run.before.items if item.name.endswith(FILLER))
        return replace(super().excuses(clean, run), items=fillers)


def _growing_volumes(vms: Sequence[Vm]) -> set[str]:
    """Return the volumes on which a guest needs space by itself, whatever a script does."""
    return {
        disk["volume"]
        for vm in vms
        if vm["running"] is not False
        if part_names(vm["workload"])[-1] in ("linux", *DISK_WORKLOADS)
        for disk in vm["disks"]
        if disk["kind"] != "fixed" or vm["checkpoint_count"]
    }
