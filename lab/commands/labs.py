"""`hvlab up`, `down`, `logs` and `schema`, and helpers shared by the lab commands.

The topology models are imported on demand, because that takes longer than most commands.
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
from protocol.units import plural

if TYPE_CHECKING:
    from lab.process.reaper import Reaper

LabName = Annotated[
    str | None,
    typer.Option("--name", metavar="LAB", help="Name of the lab. Default: the only running lab."),
]
POLL_INTERVAL_S = 0.1
HVLAB = (sys.executable, "-m", "lab")


def home() -> Home:
    return Home.from_env(os.environ)


def enter_lab(name: str | None) -> LabRecord:
    """Return the lab's record. For a rootless lab, also move this process into its namespaces."""
    record = home().lab(name)
    if record.fabric == "netns":
        from lab.netns.rootless import join

        join(record)
    return record


def find_api(name: str | None) -> str:
    """Return the URL of a lab's API."""
    record = enter_lab(name)
    if not record.is_running():
        raise LabError(
            f"lab {record.name!r} is no longer running: remove it with hvlab down --name "
            f"{record.name}"
        )
    if not record.api:
        raise LabError(f"lab {record.name!r} is still starting: try again in a moment")
    if len(record.coordinators) <= 1:
        return record.api
    from lab.deploy.leaders import any_api  # needed only with several coordinators

    return str(run(any_api(record)))


class ReapingRunner(LiveRunner):
    """A runner whose labs are stopped when its process ends."""

    def __init__(self, process: contextlib.ExitStack) -> None:
        super().__init__(find_api)
        self._process = process
        self._reaper: Reaper | None = None

    def register(self, lab: str) -> None:
        """Register a lab for cleanup. Call this before starting the lab."""
        if self._reaper is None:
            from lab.process.reaper import reaping

            self._reaper = self._process.enter_context(reaping(home()))
        self._reaper.register(lab)


def print_json(data: Any) -> None:
    typer.echo(json.dumps(data))


def progress_printer(as_json: bool) -> Callable[[str], None]:
    """Return a function that prints progress to stderr, or nothing with --json."""
    console = rich.console.Console(stderr=True)

    def note(line: str) -> None:
        if not as_json:
            console.print(line, markup=False, highlight=False, soft_wrap=True)

    return note


async def cancel_on_signals(work: Coroutine[Any, Any, Any]) -> Any:
    """Run `work`, cancelling it on SIGTERM and SIGHUP as on Ctrl-C, so that it can clean up."""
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
        str,
        typer.Argument(
            metavar="[TOPOLOGY]",
            help="A topology file, or a built-in name (see hvlab topology list).",
        ),
    ] = "demo",
    fabric: Annotated[
        str | None,
        typer.Option(
            help="How the networks are implemented: loopback, netns (network namespaces) or "
            "compose (containers). Default: loopback."
        ),
    ] = None,
    rootless: Annotated[
        bool,
        typer.Option("--rootless", help="Use the netns fabric without root, in a user namespace."),
    ] = False,
    relay: Annotated[
        bool,
        typer.Option(
            "--relay",
            help="Route loopback traffic through a relay, so that every link can be cut or slowed.",
        ),
    ] = False,
    bare: Annotated[
        bool,
        typer.Option(
            "--bare", help="Start unconfigured nodes and form no cluster (see hvlab sconfig)."
        ),
    ] = False,
    name: Annotated[
        str | None,
        typer.Option(metavar="LAB", help="Name of the lab. Default: the name in the topology."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Start a lab: launch its nodes, form the cluster and create its VMs."""
    from lab.process.fork_server import use_fork_server
    from lab.topology.topology import find_topology

    spec = find_topology(topology)
    if name is not None:
        spec = spec.with_name(name)
    if relay:
        spec = spec.with_relay()
    if bare:
        spec = spec.with_bare_nodes()
    if rootless:
        if fabric not in (None, "netns"):
            raise typer.BadParameter(
                f"--rootless works only with the netns fabric, not with {fabric}"
            )
        from lab.netns.rootless import create_user_namespace

        create_user_namespace()
    note, fabric_name = progress_printer(as_json), fabric or ("netns" if rootless else "loopback")
    if isinstance(runner := ctx.find_root().obj, ReapingRunner):
        runner.register(spec.name)
    # The fork server starts while the rest is imported. It serves loopback only: a process that
    # enters a namespace must be started on its own.
    with use_fork_server() if fabric_name == "loopback" else contextlib.nullcontext():
        from lab.deploy.form_cluster import bring_up

        record: LabRecord = run(cancel_on_signals(bring_up(spec, home(), fabric_name, note)))
    if as_json:
        print_json(record.public())
        return
    next_command = "hvlab status" if spec.members else f"hvlab sconfig {next(iter(spec.nodes))}"
    typer.echo(
        f"{record.name} is up: {plural(len(record.nodes), 'node')}, API at {record.api}. "
        f"{'Inspect it' if spec.members else 'Begin'} with {next_command}; stop it with hvlab down."
    )


def down(
    name: LabName = None,
    everything: Annotated[
        bool, typer.Option("--all", help="Stop all labs, including stale ones.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Stop all processes of a lab and delete its state folder."""
    if everything and name is not None:
        raise typer.BadParameter("--all and --name are mutually exclusive")
    from lab.deploy.supervisor import stop_lab

    records = home().labs() if everything else (enter_lab(name),)
    note = progress_printer(as_json)
    # A process can enter the namespaces of only one rootless lab and cannot leave them, so each is
    # stopped by a child process.
    rootless_labs = [record for record in records if everything and is_in_other_namespace(record)]
    for record in rootless_labs:
        note(f"{record.name}: stopping it from inside its namespaces")
        subprocess.run(
            [*HVLAB, "down", "--name", record.name, "--json"],
            check=True,
            stdout=PIPE,
            env=child_environment(),
        )

    async def end() -> None:
        for record in (one for one in records if one not in rootless_labs):
            note(f"{record.name}: stopping {plural(len(record.processes), 'process', 'processes')}")
            await stop_lab(record)

    run(end())
    ended = [record.name for record in records]
    cleared = clear_stale_networks() if everything else []
    if as_json:
        print_json({"ended": ended, **({"cleared": cleared} if cleared else {})})
        return
    for line in cleared:
        note(line)
    summary = f"Stopped: {', '.join(ended)}." if ended else "There are no labs."
    typer.echo(summary)


def is_in_other_namespace(record: LabRecord) -> bool:
    if record.fabric != "netns":
        return False
    from lab.netns.rootless import is_in_other_user_namespace

    return is_in_other_user_namespace(record)


def clear_stale_networks() -> list[str]:
    """Remove the networks that interrupted starts left behind. Return a message for each."""
    from lab.fabric.registry import FABRICS

    return [line for fabric in FABRICS.values() for line in fabric().clear(home())]


def print_log_tail(path: Path, name: str, lines: int, as_json: bool) -> int:
    """Print the last complete lines of a log, and return the offset after them."""
    content = path.read_bytes() if path.exists() else b""
    complete = content[: content.rfind(b"\n") + 1]
    for line in complete.decode(errors="replace").splitlines()[-lines:] if lines else ():
        _print_log_line(name, line, as_json)
    return len(complete)


def _print_log_line(name: str, line: str, as_json: bool) -> None:
    if as_json:
        print_json({"program": name, "line": line})
    else:
        typer.echo(f"{name}: {line}")


async def follow_logs(record: LabRecord, offsets: dict[str, int], as_json: bool) -> None:
    """Print new log lines until the lab stops."""
    while record.is_running():
        for name, at in offsets.items():
            path = record.log_path(name)
            if not path.exists() or path.stat().st_size == at:
                continue
            with path.open("rb") as file:
                file.seek(at)
                content = file.read()
            complete = content[: content.rfind(b"\n") + 1]
            offsets[name] = at + len(complete)
            for line in complete.decode(errors="replace").splitlines():
                _print_log_line(name, line, as_json)
        await asyncio.sleep(POLL_INTERVAL_S)


def logs(
    target: Annotated[
        str | None,
        typer.Argument(
            metavar="[NODE|coordinator]",
            help="Show only this process's log. Default: all processes.",
        ),
    ] = None,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing new lines until the lab stops.")
    ] = False,
    lines: Annotated[
        int, typer.Option(min=0, help="Number of lines to show from the end of each log.")
    ] = 100,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print the logs of a lab's processes."""
    record = home().lab(name)
    others = (*record.stores, *record.sans, *record.relays)
    programs = (*record.coordinators, *record.nodes, *others)
    names = [one.name for one in programs]
    if target is not None:
        if target not in names:
            record.node(target)  # raises an error that lists the nodes
        names = [target]
    offsets = {one: print_log_tail(record.log_path(one), one, lines, as_json) for one in names}
    if follow:
        run(follow_logs(record, offsets, as_json))


def schema() -> None:
    """Print the JSON Schema of topology files, for use in editors."""
    from lab.topology.topology import topology_schema

    typer.echo(json.dumps(topology_schema(), indent=2))


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples("hvlab up", "hvlab up my-lab.yaml --name staging", "hvlab up --json")
    )(up)
    app.command(epilog=examples("hvlab down", "hvlab down --all"))(down)
    app.command(epilog=examples("hvlab logs node1 --follow", "hvlab logs coordinator"))(logs)
    app.command(epilog=examples("hvlab schema > topology.schema.json"))(schema)
