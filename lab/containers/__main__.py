"""Commands behind `make compose-up`, `compose-demo`, `compose-down` and `compose-test`."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import FrameType
from typing import Annotated

import typer

from cli.errors import CliError, Interrupted
from cli.io import runner
from hvlab._paths import child_environment
from lab.containers import debian, engine, image, toolchain
from lab.containers.demo import run_demo
from lab.containers.docker import (
    FOLDER,
    IMAGE,
    PROJECT,
    ROOT,
    compose,
    is_engine_running,
    project_objects,
    remove,
    run_command,
    succeeds,
)
from lab.containers.engine import Engine
from lab.containers.published import api_urls, console_url
from lab.errors import LabError
from lab.net.fabric.layout import COMPOSE
from lab.process.interrupts import TERMINATION_SIGNALS, uninterrupted
from lab.selftest.compose_commands import check_commands
from lab.selftest.compose_walkthrough import Walkthrough

CONTAINERS = "lab.containers"
SCENARIOS = (
    "the-owner-dies-and-its-guests-start-elsewhere",
    "the-link-dies-while-handing-over-and-the-guest-runs-once",
)
"""Scenarios that `test` runs last: one kills a node, one filters traffic between two."""

CHAOS_OPTIONS = ("--minutes", "1", "--seed", "1")

app = typer.Typer(no_args_is_help=True, add_completion=False, help=__doc__)


def note(line: str) -> None:
    typer.echo(f"compose: {line}")


Profiles = Annotated[
    list[str] | None,
    typer.Argument(help="Compose profiles: an alternative lab, add-on services, or both."),
]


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
    """Start the containers and wait until they have formed the cluster."""
    note("starting the containers and forming the cluster")
    compose(profiles or [], "up", "--detach")
    note(f"the console is at {runner.run(console_url())}")
    note(f"the cluster is ready. To use hvlab in this shell: export HVLAB_API={api_urls()}")


@app.command(hidden=True)
def walk(
    folder: Path,
    profiles: Profiles = None,
    build: bool = False,
    powershell: bool = False,
    linux: bool = False,
) -> None:
    """The part of `test` that must run where the engine publishes its ports."""
    check_commands(folder, note, build=build, powershell=powershell)
    steps = Walkthrough(folder, profiles or [], note)
    runner.run(steps.run(build=build, powershell=powershell, linux=linux))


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
def run_test(
    profiles: Profiles = None,
    as_shipped: AsShipped = False,
    powershell: Annotated[bool, typer.Option(help="Include PowerShell and run it.")] = True,
    linux: Annotated[
        bool, typer.Option(help="Migrate a Linux guest, if the Dockerfile is used.")
    ] = True,
    scenarios: Annotated[bool, typer.Option(help="Run the two scenarios.")] = True,
    examples: Annotated[
        str | None, typer.Option(help="Run the example tests that match this pattern of pytest.")
    ] = None,
) -> None:
    """Run single commands, use and restart the lab as a user does, and run two scenarios.

    Starts a private engine if none is running.
    """
    with contextlib.ExitStack() as stack:
        docker_engine = stack.enter_context(_find_or_start_engine())
        os.environ.update(docker_engine.env, HVLAB_POWERSHELL="yes" if powershell else "no")
        version = run_command(["docker", "version", "--format", "{{.Server.Version}}"])
        note(f"engine {version}, {run_command(['docker', 'compose', 'version'])}")
        os.environ["HVLAB_LINUX"] = "yes" if linux else "no"
        folder, builds = FOLDER, image.has_base_image()
        # Add-on services may need programs that only the image built from this machine contains.
        if not builds and as_shipped and not profiles and debian.can_bootstrap():
            note("no registry is reachable: preparing a debootstrap base and the downloads")
            checkout = stack.enter_context(debian.offline_checkout(linux=linux))
            folder, builds = checkout / FOLDER.name, True
            os.environ.update(debian.ENVIRONMENT)
        elif not builds:
            powershell = image.build_from_machine(note, powershell=powershell)
        flags = (
            ["--build"] * builds + ["--powershell"] * powershell + ["--linux"] * (builds and linux)
        )
        try:
            _run_module(docker_engine, CONTAINERS, "walk", str(folder), *(profiles or []), *flags)
        finally:
            with uninterrupted():
                down()
        os.environ["HVLAB_IMAGE"] = os.environ.get("HVLAB_IMAGE") or IMAGE  # do not build again
        if examples is not None:
            options = ("-q", "-p", "no:cacheprovider", "--hvlab-fabric", COMPOSE, "-k", examples)
            _run_module(docker_engine, "pytest", str(ROOT / "docs/examples/failures"), *options)
        if scenarios:
            scenario_paths = [str(ROOT / "tests/scenarios" / name) for name in SCENARIOS]
            _run_module(docker_engine, "lab", "play", *scenario_paths, "--fabric", COMPOSE)
        if scenarios and as_shipped:
            _run_module(docker_engine, "lab", "chaos", "--fabric", COMPOSE, *CHAOS_OPTIONS)
    note("all checks passed")


def _on_signal(_signal: int, _frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt once and ignore further signals, so that clean-up can finish."""
    for sig in TERMINATION_SIGNALS:
        signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt


def _run_module(docker_engine: Engine, program: str, subcommand: str, *more: str) -> None:
    """Run a command in a subprocess, in the network namespace of the engine's published ports."""
    argv = [*docker_engine.command_prefix, sys.executable, "-m", program, subcommand, *more]
    with subprocess.Popen(argv, env=child_environment()) as process:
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
    has_current_tools = is_engine_running() and succeeds("docker", "compose", "version")
    if not has_current_tools and toolchain.can_install():
        os.environ.update(toolchain.install(note))
    if is_engine_running():
        if project_objects("container") or project_objects("volume"):
            raise LabError(
                "the lab in compose/ exists, and the test would delete its data: remove it first "
                "with make compose-down"
            )
        yield Engine(dict(os.environ))
        return
    note("starting a private container engine")
    with engine.private_engine() as docker_engine:
        yield docker_engine


if __name__ == "__main__":
    for number in TERMINATION_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:  # if ignored, the parent cleans up
            signal.signal(number, _on_signal)
    runner.main(lambda _word: app, runner.LiveRunner(), (CliError, LabError))
