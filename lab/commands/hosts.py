"""`hvlab hosts`: run a cluster across several machines."""

import contextlib
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.errors import UsageError
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands import stores
from lab.commands.labs import print_json
from lab.commands.topologies import TopologyArgument
from lab.common.errors import LabError
from protocol.advice import advise
from protocol.errors import ClusterError
from protocol.naming import escape_controls

if TYPE_CHECKING:
    from lab.hosts.folders import ExistingEtcd
    from lab.hosts.manifest import Manifest

group = typer.Typer(no_args_is_help=True, help="Run a cluster across several machines.")
HostFolder = Annotated[
    Path, typer.Argument(metavar="FOLDER", help="This host's folder, from hvlab hosts init.")
]


def _file_option(text: str) -> Any:
    return typer.Option(metavar="FILE", help=text)


@group.command(
    epilog=examples(
        "hvlab hosts init hosts.yaml site",
        "hvlab hosts init hosts.yaml site --etcd https://10.0.1.5:2379 --etcd-ca etcd-ca.pem",
    )
)
def init(
    topology: TopologyArgument,
    folder: Annotated[Path, typer.Argument(metavar="FOLDER", help="Where to write the folders.")],
    etcd: Annotated[
        list[str] | None,
        typer.Option(metavar="URL", help="Endpoint of an existing etcd. Can be repeated."),
    ] = None,
    etcd_ca: Annotated[Path | None, _file_option("CA certificates for verifying it.")] = None,
    etcd_cert: Annotated[Path | None, _file_option("Client certificate for it.")] = None,
    etcd_key: Annotated[Path | None, _file_option("Private key of that certificate.")] = None,
    etcd_user: Annotated[
        str | None, typer.Option(metavar="NAME", help="User to log in to it as.")
    ] = None,
    etcd_password_file: Annotated[Path | None, _file_option("That user's password.")] = None,
    as_json: Json = False,
) -> None:
    """Write a folder for each host of a topology, with its secrets, certificate and programs.

    The folder admin gets the CA and a file env that points hvlab at the cluster. Running this again
    keeps the CA and the secrets, and issues new certificates.
    """
    from lab.hosts import command_lines, folders
    from lab.topology.hosts import ADMIN
    from lab.topology.topology import find_topology

    given = {
        "etcd_ca": etcd_ca,
        "etcd_cert": etcd_cert,
        "etcd_key": etcd_key,
        "etcd_password_file": etcd_password_file,
    }
    existing, definition = (
        _existing_etcd(etcd or [], etcd_user or "", given),
        find_topology(topology),
    )
    manifests = folders.write_folders(definition, folder, existing)
    environment = folder / ADMIN / folders.ENVIRONMENT
    if as_json:
        hosts = [_row(manifest, folder / manifest.host) for manifest in manifests]
        api = ",".join(command_lines.api_urls(definition))
        print_json(
            {"cluster": definition.name, "api": api, "env": str(environment), "hosts": hosts}
        )
        return
    for manifest in manifests:
        typer.echo(f"{folder / manifest.host}: {_names(manifest)}")
    typer.echo(
        "Copy each folder to its host, and run hvlab hosts start FOLDER there. Then, here:\n  . "
        f"{shlex.quote(str(environment))}\n  {advise('topology form', topology)} --wait 2min"
    )


def _existing_etcd(urls: list[str], user: str, files: dict[str, Path | None]) -> "ExistingEtcd":
    """Check the options as a coordinator will, so that a mistake does not reach the hosts."""
    from coordinator.io.credentials import etcd_credentials
    from coordinator.store.io.etcd_gateway import check_endpoint
    from lab.hosts.folders import ExistingEtcd

    try:
        endpoints = tuple(check_endpoint(part.strip()) for url in urls for part in url.split(","))
        etcd_credentials(endpoints, user, **files)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    return ExistingEtcd(endpoints, user, {name: path for name, path in files.items() if path})


@group.command(epilog=examples("hvlab hosts start alpha", "hvlab hosts start alpha --foreground"))
def start(
    folder: HostFolder,
    foreground: Annotated[
        bool,
        typer.Option(
            "--foreground", help="Run until Ctrl-C or SIGTERM, as a service manager expects."
        ),
    ] = False,
    only_etcd: Annotated[
        bool, typer.Option("--only-etcd", help="Start only the etcd member, for a restore.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Start this host's programs, and restart any that exits. State and logs go into FOLDER."""
    from lab.hosts import control
    from lab.hosts.manifest import LOGS, read_manifest

    manifest, folder = read_manifest(folder), folder.resolve()
    if only_etcd:
        manifest = manifest.with_only_etcd()
    if foreground:
        control.run_in_foreground(folder, only_etcd=only_etcd)
    started = control.start(folder, _warn, only_etcd=only_etcd)
    if as_json:
        print_json({**_row(manifest, folder), "started": started})
    else:
        verb = "started" if started else "is already running"
        typer.echo(f"{manifest.host} {verb} {_names(manifest)}. Logs: {folder / LOGS}")


@group.command(epilog=examples("hvlab hosts stop alpha", "hvlab hosts stop alpha --now"))
def stop(
    folder: HostFolder,
    now: Annotated[
        bool, typer.Option("--now", help="Do not drain the node or take it out of the cluster.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Migrate this host's VMs away, take its node out of the cluster, and stop its programs.

    If the node cannot leave, for example because quorum needs it, this warns and stops anyway.
    """
    from lab.hosts import control
    from lab.hosts.manifest import read_manifest

    manifest, folder = read_manifest(folder), folder.resolve()
    stopped = run(control.stop(folder, _warn, now=now))
    if as_json:
        print_json({**_row(manifest, folder), "stopped": stopped})
    else:
        typer.echo(
            f"{manifest.host} {f'stopped {_names(manifest)}' if stopped else 'was not running'}"
        )


@group.command(epilog=examples("hvlab hosts replace beta"))
def replace(folder: HostFolder, as_json: Json = False) -> None:
    """Start a host that has lost its disk, from a new copy of its folder.

    Its etcd member is removed and added again. That is refused unless all other members run.
    """
    from lab.hosts.manifest import read_manifest
    from lab.hosts.replacement import prepare_replacement

    with _as_lab_error():
        run(prepare_replacement(read_manifest(folder), folder.resolve(), _warn))
    start(folder, as_json=as_json)


@group.command(epilog=examples("hvlab hosts backup alpha cluster.bak"))
def backup(folder: HostFolder, file: stores.File, as_json: Json = False) -> None:
    """Back up the cluster database to a new file, on any coordinator's host, while it runs."""
    from lab.hosts import database
    from lab.hosts.manifest import read_manifest

    with _as_lab_error():
        summary = run(database.backup(read_manifest(folder), folder.resolve(), file))
    stores.report("Backed up {cluster} to {file}.", summary, file, as_json)


@group.command(epilog=examples("hvlab hosts restore alpha cluster.bak --force"))
def restore(
    folder: HostFolder,
    file: stores.File,
    force: Annotated[
        bool, typer.Option("--force", help="Replace an existing database. It is kept in state/.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Restore the cluster database from a backup, on one coordinator's host.

    First stop or switch off every host, and start those of etcd with --only-etcd. If two members
    have lost their data, move state/etcd of the third away before that.
    """
    from lab.hosts import database
    from lab.hosts.manifest import read_manifest

    with _as_lab_error():
        summary = run(database.restore(read_manifest(folder), folder.resolve(), file, force=force))
    stores.report("Restored {cluster} from {file}.", summary, file, as_json)


@contextlib.contextmanager
def _as_lab_error() -> Iterator[None]:
    try:
        yield
    except ClusterError as exc:
        raise LabError(str(exc)) from exc
    except OSError as exc:
        raise LabError(f"cannot use {exc.filename}: {exc.strerror}") from exc


def _warn(text: str) -> None:
    typer.echo(f"warning: {escape_controls(text)}", err=True)


def _names(manifest: "Manifest") -> str:
    return ", ".join(program.name for program in manifest.programs)


def _row(manifest: "Manifest", folder: Path) -> dict[str, Any]:
    programs = [program.name for program in manifest.programs]
    return {"host": manifest.host, "folder": str(folder), "programs": programs}


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="hosts")
