"""`hvlab iso put`: copies an ISO file to the drive C: of a lab's nodes."""

import asyncio
import shutil
import tempfile
from pathlib import Path, PureWindowsPath
from typing import Annotated

import typer

from cli.errors import UsageError
from cli.io.client import Client
from cli.paths import path
from cli.session import Json, examples
from lab.commands.labs import LabName, print_json, reach_lab
from lab.common.errors import LabError
from protocol.vm_settings.drives import iso_path_problem

iso = typer.Typer(no_args_is_help=True, help="Give a lab's nodes ISO files for DVD drives.")


@iso.command(
    epilog=examples("hvlab iso put setup.iso --volume Volume1", "hvlab iso put a.iso --node node1")
)
def put(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="An ISO file of this machine.")],
    volume: Annotated[
        str | None, typer.Option(help="Put it in this shared volume's folder, for all nodes.")
    ] = None,
    node: Annotated[str | None, typer.Option(help=r"Put it in C:\ISO of this node only.")] = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Copy an ISO file to a shared volume or to one node, and print its path for vm insert."""
    if (volume is None) == (node is None):
        raise UsageError("pass either --volume or --node")
    if problem := iso_path_problem(f"/{file.name}"):
        raise UsageError(f"invalid ISO file {file.name!r}: {problem}")
    record = reach_lab(name)
    client = Client(",".join(coordinator.api for coordinator in record.coordinators))
    if volume is not None:
        folder = asyncio.run(client.get(path("volumes", volume)))["path"]
        drive = record.state_dir / "drives" / "shared"
    else:
        folder, node = "ISO", asyncio.run(client.node(node or ""))["name"]
        drive = record.state_dir / "drives" / "nodes" / node
    _copy(file, drive / folder)
    shown = str(PureWindowsPath("C:/", folder, file.name))
    if as_json:
        print_json({"path": shown, "node": node})
    else:
        typer.echo(shown)


def _copy(file: Path, folder: Path) -> None:
    """Replace the file as a whole, so that no node sees a part, and guests keep the old one."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder) as scratch:
            Path(shutil.copyfile(file, Path(scratch, "iso"))).replace(folder / file.name)
    except OSError as exc:
        raise LabError(f"cannot copy {file} ({exc.strerror or exc}): check the path") from exc


def add_to(app: typer.Typer) -> None:
    app.add_typer(iso, name="iso")
