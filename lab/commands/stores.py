"""`hvlab cluster backup` and `restore`, for the SQLite store of a local lab."""

from pathlib import Path
from typing import Annotated, Any

import typer

from cli.commands.cluster import cluster
from cli.session import Json, examples
from lab.commands.labs import LabName, find_lab, print_json, progress_printer
from lab.common.errors import LabError
from lab.process.home import LabRecord
from protocol.errors import ClusterError

File = Annotated[Path, typer.Argument(help="Path of the backup file.")]


def state_dir(record: LabRecord) -> Path:
    """Return the coordinator's state folder. Raises LabError if the lab uses etcd."""
    if record.stores:
        url = record.stores[0].url
        raise LabError(
            f"lab {record.name!r} stores its database in etcd: back it up with etcdctl "
            f"--endpoints {url} snapshot save FILE"
        )
    return record.state_dir / record.coordinators[0].name


def report(template: str, summary: Any, file: Path, as_json: bool) -> None:
    data = {"cluster": summary.cluster, "term": summary.term, "revision": summary.revision}
    if as_json:
        print_json({**data, "file": str(file)})
    else:
        typer.echo(
            template.format(cluster=f"cluster {summary.cluster} (term {summary.term})", file=file)
        )


def backup(file: File, name: LabName = None, as_json: Json = False) -> None:
    """Back up the cluster database to a new file. The coordinator can keep running."""
    from coordinator.store.io import sqlite_backup as stores  # deferred: slow to import

    try:
        summary = stores.backup(state_dir(find_lab(name)), file)
    except ClusterError as exc:
        raise LabError(str(exc)) from exc
    report("Backed up {cluster} to {file}.", summary, file, as_json)


def restore(
    file: File,
    force: Annotated[
        bool,
        typer.Option(
            "--force",
            help="Replace the database even if it is newer or belongs to another cluster.",
        ),
    ] = False,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Restore the cluster database from a backup.

    Stop the lab first with hvlab down --keep, and resume it afterwards with hvlab up. With --force,
    the backup of another lab with the same topology replaces this lab's cluster.
    """
    from lab.deploy.restore import restore_backup  # deferred: slow to import

    record = find_lab(name, may_be_stopped=True)
    try:
        summary = restore_backup(record, state_dir(record), file, force=force)
    except ClusterError as exc:
        raise LabError(str(exc)) from exc
    if force and record.sans:
        progress_printer(as_json)(
            "A backup has no disk contents. The next start compares it with the volumes, and "
            "hvlab events shows the differences. A VM whose disks are missing does not start."
        )
    report("Restored {cluster} from {file}.", summary, file, as_json)


def add_to(_app: typer.Typer) -> None:
    """Register these commands in the existing `hvlab cluster` group."""
    cluster.command(epilog=examples("hvlab cluster backup cluster.bak"))(backup)
    cluster.command(
        epilog=examples("hvlab down --keep", "hvlab cluster restore cluster.bak --name demo")
    )(restore)
