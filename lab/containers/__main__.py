"""Commands behind `make compose-up`, `compose-demo`, `compose-down` and `compose-test`."""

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

from cli.errors import CliError, Interrupted
from cli.io import runner
from hvlab._root import child_environment
from lab.containers import engine, image
from lab.containers.bootstrap import form_at
from lab.containers.demo import run_demo
from lab.containers.docker import (
    PROJECT,
    ROOT,
    compose,
    is_engine_running,
    project_objects,
    remove,
    topology_path,
)
from lab.containers.engine import Engine
from lab.errors import LabError
from lab.fabric.layout import COMPOSE, DEFAULT_PORTS
from lab.process.interrupts import TERMINATION_SIGNALS, uninterrupted
from lab.topology.topology import load_topology

CONTAINERS = "lab.containers"
SCENARIOS = (
    "the-owner-dies-and-its-guests-start-elsewhere",
    "the-link-dies-while-handing-over-and-the-guest-runs-once",
)
"""Scenarios that `test` runs last: one kills a container, one filters traffic between two."""

app = typer.Typer(no_args_is_help=True, add_completion=False, help=__doc__)


def note(line: str) -> None:
    typer.echo(f"compose: {line}")


Profiles = Annotated[
    list[str] | None,
    typer.Argument(help="Compose profiles: an alternative lab, add-on services, or both."),
]


def api_urls() -> str:
    """Return the comma-separated API URLs of the running lab's coordinators."""
    ports = project_objects("container", form="{{.Ports}}")
    found = re.findall(rf"(127\.0\.0\.1:\d+)->{DEFAULT_PORTS.api}/tcp", " ".join(ports))
    if not found:
        raise LabError("no coordinator container is running: see docker ps --all")
    return ",".join(f"http://{at}" for at in sorted(found))


AsShipped = Annotated[
    bool,
    typer.Option(
        "--as-shipped", help="Build from the Dockerfile even if no registry is reachable."
    ),
]


@app.command()
def build(as_shipped: AsShipped = False) -> None:
    """Build the image from this checkout."""
    image.build(note, as_shipped=as_shipped)


@app.command()
def up(profiles: Profiles = None) -> None:
    """Start the containers and form the cluster."""
    wanted = profiles or []
    note("starting the containers")
    compose(wanted, "up", "--detach")
    lab = next((name for name in wanted if topology_path(name).exists()), "")
    runner.run(form_at(api_urls(), load_topology(topology_path(lab)), note))
    note(f"the cluster is ready. To use hvlab in this shell: export HVLAB_API={api_urls()}")


@app.command()
def demo() -> None:
    """Migrate a VM, disconnect a network and kill a node in the running lab."""
    runner.run(run_demo(api_urls(), note))


@app.command()
def down() -> None:
    """Stop the containers and remove their networks and volumes."""
    remove(f"com.docker.compose.project={PROJECT}")
    note("removed containers, networks and volumes")


@app.command("test")
def run_test(profiles: Profiles = None, as_shipped: AsShipped = False) -> None:
    """Run build, up, demo, down and two scenarios. Starts a private engine if none is running."""
    # Add-on services may need programs that only the image built from this machine contains.
    build_flags = ["--as-shipped"] if as_shipped and not profiles else []
    with _find_or_start_engine() as found:
        _run_module(
            replace(found, network=""), CONTAINERS, "build", *build_flags
        )  # the build may need the host's network
        try:
            _run_module(found, CONTAINERS, "up", *(profiles or []))
            _run_module(found, CONTAINERS, "demo")
        finally:
            with uninterrupted():
                _run_module(found, CONTAINERS, "down")
        scenario_paths = [str(ROOT / "tests/scenarios" / name) for name in SCENARIOS]
        _run_module(found, "lab", "play", *scenario_paths, "--fabric", COMPOSE)
    note("all checks passed")


def _on_signal(_signal: int, _frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt once and ignore further signals, so that clean-up can finish."""
    for sig in TERMINATION_SIGNALS:
        signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt


def _run_module(found: Engine, program: str, subcommand: str, *more: str) -> None:
    """Run a command in a subprocess, in the network namespace of the engine's published ports."""
    argv = [*found.command_prefix, sys.executable, "-m", program, subcommand, *more]
    with subprocess.Popen(argv, env=child_environment(found.env)) as process:
        try:
            code = process.wait()
        except KeyboardInterrupt:
            process.terminate()
            process.wait()  # let it clean up
            raise Interrupted(f"interrupted during: {subcommand}") from None
    if code:
        raise LabError(f"compose-test failed at: {subcommand}")


@contextlib.contextmanager
def _find_or_start_engine() -> Iterator[Engine]:
    if not is_engine_running() and not engine.is_installed():
        note(f"no container engine is running: installing {', '.join(engine.PACKAGES)}")
        engine.install()
    if is_engine_running():
        if project_objects("container"):
            raise LabError("the lab in compose/ is already running: stop it with make compose-down")
        yield Engine(dict(os.environ))
        return
    note("starting a private container engine")
    with engine.private_engine() as found:
        yield found


if __name__ == "__main__":
    for number in TERMINATION_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:  # if ignored, the parent cleans up
            signal.signal(number, _on_signal)
    runner.main(lambda _word: app, runner.LiveRunner(), (CliError, LabError))
