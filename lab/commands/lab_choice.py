"""The options with which `hvlab experiment` and `hvlab bench guide` choose their lab."""

import contextlib
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.commands.forwarding import console_at
from lab.commands.labs import compose_lab_at, find_api, lab_at, reach_lab
from lab.common.errors import UnknownFabric
from lab.deploy.fabrics import FABRICS

if TYPE_CHECKING:
    from lab.bench.experiment.labs import LabChoice

FabricOption = Annotated[
    str | None,
    typer.Option(
        "--fabric", help="Fabric of the new lab: loopback, netns or compose. Default: loopback."
    ),
]
Rootless = Annotated[
    bool,
    typer.Option("--rootless", help="Use the netns fabric without root, in a user namespace."),
]
NameOption = Annotated[
    str | None,
    typer.Option("--name", metavar="LAB", help="Measure in this running lab. Default: a new lab."),
]
ApiOption = Annotated[
    str | None,
    typer.Option("--api", metavar="URL", help="Measure in the running lab that has this API."),
]


def choose_lab(
    fabric: str | None, name: str | None, api: str | None, *, rootless: bool
) -> "LabChoice":
    """Check the options, and enter the lab's namespaces.

    Only a process without threads can enter them, so call this before importing numpy.
    """
    if "" in (fabric, name, api):
        raise typer.BadParameter("--fabric, --name or --api is empty: give a value, or omit it")
    if sum(map(bool, (fabric or rootless, name, api))) > 1:
        raise typer.BadParameter("choose one lab: with --fabric or --rootless, --name, or --api")
    if fabric is not None and fabric not in FABRICS:
        raise UnknownFabric(f"unknown fabric {fabric!r}: choose {', '.join(FABRICS)}")
    if rootless:
        if fabric not in (None, "netns"):
            raise typer.BadParameter(f"--rootless works only with the netns fabric, not {fabric}")
        from lab.net.netns.rootless import create_user_namespace

        create_user_namespace()
        fabric = "netns"
    if api and (local := lab_at(api) or compose_lab_at(api)):
        name = local.name
    record = None
    if name:
        with contextlib.chdir(Path.cwd()):  # entering a mount namespace changes the folder
            record = reach_lab(name)
        api = find_api(name)
    console = console_at(api) if api and record is None else None
    from lab.bench.experiment.labs import OWN_LAB, LabChoice

    return LabChoice(fabric or OWN_LAB.fabric, api or "", record, console)
