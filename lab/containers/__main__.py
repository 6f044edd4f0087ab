"""What `make compose-up`, `compose-demo`, `compose-down` and `compose-test` do, by these words."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from types import FrameType
from typing import Annotated

import typer

from cli.errors import Interrupted, ShellError
from cli.io import runner
from hvlab._root import child_environment
from lab.containers import engine, image
from lab.containers.docker import PROJECT, ROOT, compose, parts, remove, runs_here, topology_path
from lab.containers.engine import Engine
from lab.containers.forming import form_at
from lab.containers.play import play
from lab.errors import LabError
from lab.fabric.layout import COMPOSE, USUAL_PORTS
from lab.process.interrupts import ENDING_SIGNALS, uninterrupted
from lab.topology.topology import load_topology

CONTAINERS = "lab.containers"
SCENARIOS = (
    "the-owner-dies-and-its-guests-start-elsewhere",
    "the-link-dies-while-handing-over-and-the-guest-runs-once",
)
"""Played at last: a container that is killed, and rules between two others."""

app = typer.Typer(no_args_is_help=True, add_completion=False, help=__doc__)


def note(line: str) -> None:
    typer.echo(f"compose: {line}")


Profiles = Annotated[
    list[str] | None, typer.Argument(help="Other than the usual lab, and what is put beside it.")
]


def api() -> str:
    """Where the coordinators of the lab that runs are asked, with commas between them."""
    ports = parts("container", form="{{.Ports}}")
    found = re.findall(rf"(127\.0\.0\.1:\d+)->{USUAL_PORTS.api}/tcp", " ".join(ports))
    if not found:
        raise LabError("no coordinator has a container that runs: see docker ps --all")
    return ",".join(f"http://{at}" for at in sorted(found))


AsShipped = Annotated[
    bool, typer.Option("--as-shipped", help="By the Dockerfile, also where no registry is reached.")
]


@app.command()
def build(as_shipped: AsShipped = False) -> None:
    """Make the image of this checkout."""
    image.build(note, as_shipped=as_shipped)


@app.command()
def up(profiles: Profiles = None) -> None:
    """Start the containers and form the cluster."""
    wanted = profiles or []
    note("starting the containers")
    compose(wanted, "up", "--detach")
    lab = next((name for name in wanted if topology_path(name).exists()), "")
    runner.run(form_at(api(), load_topology(topology_path(lab)), note))
    note(f"the cluster stands. For hvlab in this shell: export HVLAB_API={api()}")


@app.command()
def demo() -> None:
    """Move a VM, take a network away, kill a node, in the lab that runs."""
    runner.run(play(api(), note))


@app.command()
def down() -> None:
    """End the containers and remove their networks and volumes."""
    remove(f"com.docker.compose.project={PROJECT}")
    note("containers, networks and volumes are gone")


@app.command("test")
def try_all(profiles: Profiles = None, as_shipped: AsShipped = False) -> None:
    """All of it from nothing to nothing, then scenarios; on its own engine where none runs."""
    # What stands beside a lab may need programs that only the image of this machine brings.
    how = ["--as-shipped"] if as_shipped and not profiles else []
    with _some_engine() as found:
        _carry_out(replace(found, network=""), CONTAINERS, "build", *how)  # it may download
        try:
            _carry_out(found, CONTAINERS, "up", *(profiles or []))
            _carry_out(found, CONTAINERS, "demo")
        finally:
            with uninterrupted():
                _carry_out(found, CONTAINERS, "down")
        played = [str(ROOT / "tests/scenarios" / name) for name in SCENARIOS]
        _carry_out(found, "lab", "play", *played, "--fabric", COMPOSE)
    note("all was as it should be")


def _interrupt(_signal: int, _frame: FrameType | None) -> None:
    """Once: what is being cleared away then is cleared away to its end."""
    for sig in ENDING_SIGNALS:
        signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt


def _carry_out(found: Engine, program: str, word: str, *more: str) -> None:
    """In a process of its own, which can be where the engine's ports are."""
    argv = [*found.inside, sys.executable, "-m", program, word, *more]
    with subprocess.Popen(argv, env=child_environment(found.env)) as process:
        try:
            code = process.wait()
        except KeyboardInterrupt:
            process.terminate()
            process.wait()  # it clears away what it made
            raise Interrupted(f"stopped in the middle of: {word}") from None
    if code:
        raise LabError(f"compose-test failed at: {word}")


@contextlib.contextmanager
def _some_engine() -> Iterator[Engine]:
    if not runs_here() and not engine.is_installed():
        note(f"no container engine runs: installing {', '.join(engine.PACKAGES)}")
        engine.install()
    if runs_here():
        if parts("container"):
            raise LabError("the lab of compose/ runs already: end it with make compose-down")
        yield Engine(dict(os.environ))
        return
    note("starting a container engine of its own")
    with engine.own_engine() as found:
        yield found


if __name__ == "__main__":
    for number in ENDING_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:  # whoever started this clears away
            signal.signal(number, _interrupt)
    runner.main(lambda _word: app, runner.LiveRunner(), (ShellError, LabError))
