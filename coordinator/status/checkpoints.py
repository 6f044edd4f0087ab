"""Status data of a VM's checkpoints."""

from typing import Any

from coordinator.storage.disks import queries
from coordinator.storage.vm import usage
from coordinator.store.checkpoint_rows import EndedJob
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.checkpoints.plans import checkpoint_guid
from protocol.checkpoints.files import layer_path
from protocol.checkpoints.tree import Checkpoint
from protocol.names import VmDisk
from protocol.naming import same_file

Data = dict[str, Any]


def tree_data(state: CoreState, vm: VmRow) -> Data:
    held, job = vm.checkpoints, vm.checkpoints.job
    return {
        "vm": vm.name,
        "checkpoints": [_checkpoint(state, vm, checkpoint) for checkpoint in held.tree.checkpoints],
        "current": guid_or_none(state, vm, held.tree.current),
        "merge_pending": held.tree.next_cleanup() is not None,
        "problem": held.failure or None,
        "job": job and _job(state, vm, EndedJob(job.number, job.kind, job.subject_id)),
        "last_job": held.last and _job(state, vm, held.last),
    }


def guid_or_none(state: CoreState, vm: VmRow, id: int) -> str | None:
    return checkpoint_guid(state, vm, id) if id else None


def _job(state: CoreState, vm: VmRow, job: EndedJob) -> Data:
    subject = guid_or_none(state, vm, job.checkpoint)
    return {
        "job": job.number,
        "kind": job.kind.value,
        "checkpoint": subject,
        "reason": job.explanation,
        "partly_done": bool(job.changes),
    }


def _checkpoint(state: CoreState, vm: VmRow, checkpoint: Checkpoint) -> Data:
    held = [
        d for d in vm.spec.disks if any(same_file(d.path, o.path) for o in checkpoint.spec.disks)
    ]
    count = dict(checkpoint.settings).get("processor_count", "")
    return {
        "id": checkpoint_guid(state, vm, checkpoint.id),
        "name": checkpoint.name,
        "parent": guid_or_none(state, vm, checkpoint.parent),
        "created_at": checkpoint.created_at,
        "has_memory": checkpoint.spec.saved is not None,
        "memory_bytes": checkpoint.spec.memory_bytes,
        "processor_count": int(count) if count.isdecimal() else 1,
        "disks": [_file(state, vm, disk, checkpoint.layers) for disk in held],
    }


def _file(state: CoreState, vm: VmRow, disk: VmDisk, among: tuple[str, ...]) -> str:
    name = vm.checkpoints.tree.layer_of(disk.path, among)
    volume, path = (
        (vm.spec.home, layer_path(vm.folder, name)[1:]) if name else (disk.volume, disk.path)
    )
    return usage.full_path(state, queries.volume_row(state, volume), path)
