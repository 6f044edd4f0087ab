"""Restore a backup into a lab, also if the lab's nodes belong to another cluster.

A coordinator rejects the nodes of another cluster, so they must leave it, as if evicted.
"""

import contextlib
import shutil
from pathlib import Path

from agent.io.state_dir import StateFolder, read_record
from agent.membership.restart_wait import evicted_record
from coordinator.store.io import sqlite_backup
from coordinator.store.io.sqlite import STORE
from coordinator.store.io.sqlite_check import StoreInfo, check_store
from lab.common.errors import LabError
from lab.process.home import LabRecord, unused_name
from protocol.advice import advise
from protocol.errors import Refused


def restore_backup(lab: LabRecord, store_dir: Path, backup: Path, *, force: bool) -> StoreInfo:
    """Replace the store in `store_dir`. Raises ClusterError or LabError if that is refused.

    The state of a replaced cluster is kept beside the new one, under names with `.replaced`.
    """
    info = check_store(backup) if force and backup.is_file() else None
    foreign = [] if info is None else _foreign_nodes(lab, store_dir, info)
    with contextlib.ExitStack() as stack:
        folders = []
        for path in foreign:
            try:
                folders.append(stack.enter_context(contextlib.closing(StateFolder(path))))
            except Refused as exc:
                raise LabError(
                    f"{path.name} is running in another cluster than that of {backup}: stop the "
                    f"lab with {advise('down --keep --name', lab.name)}, then restore again"
                ) from exc
        restored = sqlite_backup.restore(store_dir, backup, force=force)
        try:
            # The nodes come last, so that repeating an interrupted restore completes it.
            for witness in lab.witness_path("").glob("*") if folders else ():
                if ".replaced" not in witness.name:
                    witness.rename(unused_name(witness))
                    witness.mkdir(0o700)
            for folder in folders:
                _leave_cluster(folder)
        except OSError as exc:
            raise LabError(
                f"the database is restored, but {exc.filename} cannot be written ({exc.strerror}): "
                "correct that, then restore again"
            ) from exc
    return restored


def _foreign_nodes(lab: LabRecord, store_dir: Path, backup: StoreInfo) -> list[Path]:
    """Return the state folders of the nodes whose cluster has no store after the restore."""
    others = filter(None, map(check_store, store_dir.glob(f"clusters/*/{STORE}")))
    known = {None, backup.cluster_id, *(store.cluster_id for store in others)}
    foreign = []
    for node in lab.nodes:
        folder = lab.state_dir / "nodes" / node.name
        with contextlib.suppress(ValueError, KeyError, TypeError):  # its agent reports the damage
            if read_record(folder).cluster not in known:
                foreign.append(folder)
    return foreign


def _leave_cluster(folder: StateFolder) -> None:
    if (vms := folder.path / "vms").exists():  # their epochs are those of the replaced cluster
        vms.rename(unused_name(vms))
    record = folder.path / "node.msgpack"
    shutil.copy2(record, unused_name(record))
    folder.save(evicted_record(folder.load()))
