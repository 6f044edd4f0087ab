"""The commands that start a lab, end it and read its logs.

What loads the models of topologies is imported where it is needed: it takes longer than most
commands do.
"""

import asyncio
import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Coroutine
from pathlib import Path
from subprocess import PIPE
from typing import TYPE_CHECKING, Annotated, Any

import rich.console
import typer

from cli.io.runner import LiveRunner, run
from cli.session import Json, examples
from hvlab._root import child_environment
from lab.errors import LabError
from lab.home import Home, LabRecord

if TYPE_CHECKING:
    from lab.process.reaper import Keeper

LabName = Annotated[
    str | None,
    typer.Option("--name", metavar="LAB", help="Which lab; left out: the only running one."),
]
LOOK_EVERY_S = 0.1
HVLAB = (sys.executable, "-m", "lab")


def home() -> Home:
    return Home.from_env(os.environ)


def go_to_lab(name: str | None) -> LabRecord:
    """That lab. If it was started without root, this process goes where its networks are."""
    record = home().lab(name)
    if record.fabric == "netns":
        from lab.netns.rootless import join

        join(record)
    return record


def find_api(name: str | None) -> str:
    """The URL of a lab's API."""
    record = go_to_lab(name)
    if not record.is_running():
        raise LabError(
            f"lab {record.name!r} does not run any more: hvlab down --name {record.name}"
        )
    if not record.api:
        raise LabError(f"lab {record.name!r} is still being started: wait a moment")
    if len(record.coordinators) <= 1:
        return record.api
    from lab.deploy.leaders import any_api  # only such a lab needs to ask

    return str(run(any_api(record)))


class KeepingDesk(LiveRunner):
    """The desk of a process with which the labs end that it starts."""

    def __init__(self, process: contextlib.ExitStack) -> None:
        super().__init__(find_api)
        self._process = process
        self._keeper: Keeper | None = None

    def keep(self, lab: str) -> None:
        """To be called before that lab is started."""
        if self._keeper is None:
            from lab.process.reaper import keeping

            self._keeper = self._process.enter_context(keeping(home()))
        self._keeper.keep(lab)


def print_data(data: Any) -> None:
    typer.echo(json.dumps(data))


def noting(as_json: bool) -> Callable[[str], None]:
    """Says on the terminal what is being done; scripts want no remarks."""
    console = rich.console.Console(stderr=True)

    def note(line: str) -> None:
        if not as_json:
            console.print(line, markup=False, highlight=False, soft_wrap=True)

    return note


async def ending_in_order(work: Coroutine[Any, Any, Any]) -> Any:
    """SIGTERM and SIGHUP end it as Ctrl-C does: what it has started is ended with it."""
    loop, task = asyncio.get_running_loop(), asyncio.ensure_future(work)
    before = {sig: signal.getsignal(sig) for sig in (signal.SIGTERM, signal.SIGHUP)}
    for sig in before:
        loop.add_signal_handler(sig, task.cancel)
    try:
        return await task
    finally:
        for sig, handler in before.items():
            loop.remove_signal_handler(sig)
            signal.signal(sig, handler)


def up(
    ctx: typer.Context,
    topology: Annotated[
        str, typer.Argument(metavar="[TOPOLOGY]", help="A file, or a built-in name.")
    ] = "demo",
    fabric: Annotated[
        str | None, typer.Option(help="What makes the networks; left out: loopback.")
    ] = None,
    rootless: Annotated[
        bool, typer.Option("--rootless", help="The fabric netns in a user namespace.")
    ] = False,
    relay: Annotated[
        bool, typer.Option("--relay", help="On loopback, too, every wire can be cut and slowed.")
    ] = False,
    bare: Annotated[
        bool, typer.Option("--bare", help="Nodes that nobody has set up yet, and no cluster.")
    ] = False,
    name: Annotated[
        str | None, typer.Option(metavar="LAB", help="What to call it; left out: as its topology.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Start a lab: its programs, its cluster, its VMs."""
    from lab.process.fork_server import nursery
    from lab.topology.topology import find_topology

    wanted = find_topology(topology)
    if name is not None:
        wanted = wanted.called(name)
    if relay:
        wanted = wanted.with_relay()
    if bare:
        wanted = wanted.with_bare_nodes()
    if rootless:
        if fabric not in (None, "netns"):
            raise typer.BadParameter(f"--rootless is for the fabric netns, not for {fabric}")
        from lab.netns.rootless import begin

        begin()
    note, made_by = noting(as_json), fabric or ("netns" if rootless else "loopback")
    if isinstance(runner := ctx.find_root().obj, KeepingDesk):
        runner.keep(wanted.name)
    # It gets ready while the rest is imported; a namespace is entered by who is started alone.
    with nursery() if made_by == "loopback" else contextlib.nullcontext():
        from lab.deploy.form_cluster import bring_up

        record: LabRecord = run(ending_in_order(bring_up(wanted, home(), made_by, note)))
    if as_json:
        print_data(record.public())
        return
    look = "hvlab status" if wanted.members else f"hvlab sconfig {next(iter(wanted.nodes))}"
    typer.echo(
        f"{record.name} is up: {len(record.nodes)} nodes, API at {record.api}. "
        f"{'Look' if wanted.members else 'Begin'} with {look}, end it with hvlab down."
    )


def down(
    name: LabName = None,
    everything: Annotated[bool, typer.Option("--all", help="All labs, stale ones too.")] = False,
    as_json: Json = False,
) -> None:
    """End a lab: every process of it, and its folder."""
    if everything and name is not None:
        raise typer.BadParameter("--all and --name exclude each other: say one of them")
    from lab.deploy.supervisor import stop_lab

    records = home().labs() if everything else (go_to_lab(name),)
    note = noting(as_json)
    # One can go to the networks of one lab only, and nobody comes back from there.
    apart = [record for record in records if everything and is_elsewhere(record)]
    for record in apart:
        note(f"{record.name}: ending it from within its namespaces")
        subprocess.run(
            [*HVLAB, "down", "--name", record.name, "--json"],
            check=True,
            stdout=PIPE,
            env=child_environment(),
        )

    async def end() -> None:
        for record in (one for one in records if one not in apart):
            note(f"{record.name}: ending {len(record.processes)} programs")
            await stop_lab(record)

    run(end())
    ended = [record.name for record in records]
    cleared = left_behind() if everything else []
    if as_json:
        print_data({"ended": ended, **({"cleared": cleared} if cleared else {})})
        return
    for line in cleared:
        note(line)
    ended_words = f"Ended: {', '.join(ended)}." if ended else "There is no lab."
    typer.echo(ended_words)


def is_elsewhere(record: LabRecord) -> bool:
    if record.fabric != "netns":
        return False
    from lab.netns.rootless import is_apart

    return is_apart(record)


def left_behind() -> list[str]:
    """Remove what starts that were cut short have left of networks; a line for each."""
    from lab.fabric.registry import FABRICS

    return [line for fabric in FABRICS.values() for line in fabric().clear(home())]


def told(path: Path, name: str, lines: int, as_json: bool) -> int:
    """Print the last lines of a log; the size up to which it was read."""
    content = path.read_bytes() if path.exists() else b""
    whole = content[: content.rfind(b"\n") + 1]
    for line in whole.decode(errors="replace").splitlines()[-lines:] if lines else ():
        _tell(name, line, as_json)
    return len(whole)


def _tell(name: str, line: str, as_json: bool) -> None:
    if as_json:
        print_data({"program": name, "line": line})
    else:
        typer.echo(f"{name}: {line}")


async def follow_logs(record: LabRecord, read: dict[str, int], as_json: bool) -> None:
    """Print what is added to the logs until the lab has ended."""
    while record.is_running():
        for name, at in read.items():
            path = record.log_path(name)
            if not path.exists() or path.stat().st_size == at:
                continue
            with path.open("rb") as file:
                file.seek(at)
                content = file.read()
            whole = content[: content.rfind(b"\n") + 1]
            read[name] = at + len(whole)
            for line in whole.decode(errors="replace").splitlines():
                _tell(name, line, as_json)
        await asyncio.sleep(LOOK_EVERY_S)


def logs(
    target: Annotated[
        str | None, typer.Argument(metavar="[NODE|coordinator]", help="Left out: all.")
    ] = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Go on with new lines.")] = False,
    lines: Annotated[int, typer.Option(min=0, help="How many of the last lines.")] = 100,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print what the programs of a lab have logged."""
    record = home().lab(name)
    others = (*record.stores, *record.sans, *record.relays)
    programs = (*record.coordinators, *record.nodes, *others)
    names = [one.name for one in programs]
    if target is not None:
        if target not in names:
            record.node(target)  # says which there are
        names = [target]
    read = {one: told(record.log_path(one), one, lines, as_json) for one in names}
    if follow:
        run(follow_logs(record, read, as_json))


def schema() -> None:
    """Print the JSON schema of topology files, for editors."""
    from lab.topology.topology import topology_schema

    typer.echo(json.dumps(topology_schema(), indent=2))


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples("hvlab up", "hvlab up my-lab.yaml --name rehearsal", "hvlab up --json")
    )(up)
    app.command(epilog=examples("hvlab down", "hvlab down --all"))(down)
    app.command(epilog=examples("hvlab logs node1 --follow", "hvlab logs coordinator"))(logs)
    app.command(epilog=examples("hvlab schema > topology.schema.json"))(schema)
