"""`hvlab hosts`: run a cluster across several machines."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.errors import UsageError
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import print_json
from lab.commands.topologies import TopologyArgument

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
    if unused := folders.unused_settings(definition):
        typer.echo(f"not applied on real hosts: {'; '.join(unused)}", err=True)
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
        "Copy each folder to its host, and run hvlab hosts start FOLDER there. Then, here:\n"
        f"  . {shlex.quote(str(environment))}\n"
        f"  hvlab topology form {shlex.quote(topology)} --wait 2min"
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
    as_json: Json = False,
) -> None:
    """Start this host's programs, and restart any that exits. State and logs go into FOLDER."""
    from lab.hosts import control
    from lab.hosts.manifest import LOGS, read_manifest

    manifest, folder = read_manifest(folder), folder.resolve()
    if foreground:
        control.run_in_foreground(folder)
    started = control.start(folder)
    if as_json:
        print_json({**_row(manifest, folder), "started": started})
    else:
        verb = "started" if started else "is already running"
        typer.echo(f"{manifest.host} {verb} {_names(manifest)}. Logs: {folder / LOGS}")


@group.command(epilog=examples("hvlab hosts stop alpha"))
def stop(folder: HostFolder, as_json: Json = False) -> None:
    """Stop this host's programs and keep their state. To keep its VMs running, drain first."""
    from lab.hosts import control
    from lab.hosts.manifest import read_manifest

    manifest, folder = read_manifest(folder), folder.resolve()
    stopped = run(control.stop(folder))
    if as_json:
        print_json({**_row(manifest, folder), "stopped": stopped})
    else:
        typer.echo(
            f"{manifest.host} {f'stopped {_names(manifest)}' if stopped else 'was not running'}"
        )


def _names(manifest: "Manifest") -> str:
    return ", ".join(program.name for program in manifest.programs)


def _row(manifest: "Manifest", folder: Path) -> dict[str, Any]:
    programs = [program.name for program in manifest.programs]
    return {"host": manifest.host, "folder": str(folder), "programs": programs}


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="hosts")
