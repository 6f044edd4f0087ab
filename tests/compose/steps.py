"""The steps of `python -m lab.containers test`, which `make compose-test` runs."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cli.errors import Interrupted
from cli.io import runner
from lab.common.errors import LabError
from lab.containers import debian, image
from lab.containers.complete_file import PULL_POLICY_VARIABLE
from lab.net.compose import engine
from lab.net.compose.docker import (
    FOLDER,
    IMAGE,
    PROJECT,
    ROOT,
    is_engine_running,
    project_objects,
    remove,
    run_command,
    succeeds,
)
from lab.net.compose.engine import Engine
from lab.net.fabric.layout import COMPOSE
from lab.process.interrupts import uninterrupted
from protocol.io.packages import child_environment
from tests.compose import toolchain
from tests.compose.commands import check_commands
from tests.compose.project import Note
from tests.compose.walkthrough import Walkthrough

CONTAINERS = "lab.containers"
SCENARIOS = (
    "the-owner-dies-and-its-guests-start-elsewhere",
    "the-link-dies-while-handing-over-and-the-guest-runs-once",
)
"""Scenarios that `test` runs last: one kills a node, one filters traffic between two."""

PYTEST_OPTIONS = ("-q", "-p", "no:cacheprovider")
CHAOS_OPTIONS = ("--minutes", "1", "--seed", "1")


def run(
    profiles: list[str],
    note: Note,
    *,
    as_shipped: bool,
    powershell: bool,
    linux: bool,
    scenarios: bool,
    examples: str | None,
) -> None:
    with contextlib.ExitStack() as stack:
        docker_engine = stack.enter_context(_find_or_start_engine(note))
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
            os.environ[PULL_POLICY_VARIABLE] = "never"
            powershell = image.build_from_machine(note, powershell=powershell)
        flags = (
            ["--build"] * builds + ["--powershell"] * powershell + ["--linux"] * (builds and linux)
        )
        try:
            _run_module(docker_engine, CONTAINERS, "walk", str(folder), *profiles, *flags)
        finally:
            with uninterrupted():
                remove(f"com.docker.compose.project={PROJECT}")
                note("removed containers, networks and volumes")
        os.environ["HVLAB_IMAGE"] = os.environ.get("HVLAB_IMAGE") or IMAGE  # do not build again
        if as_shipped:
            guests = () if builds and linux else ("-k", "not linux")
            file = str(Path(__file__).with_name("links.py"))
            _run_module(docker_engine, "pytest", file, *PYTEST_OPTIONS, "--noconftest", *guests)
        if as_shipped and builds and linux:
            for name in ("guest_faults.py", "named_clients.py"):
                file = str(Path(__file__).with_name(name))
                _run_module(docker_engine, "pytest", file, *PYTEST_OPTIONS, "--noconftest")
        if examples is not None:
            options = (*PYTEST_OPTIONS, "--hvlab-fabric", COMPOSE, "-k", examples)
            _run_module(docker_engine, "pytest", str(ROOT / "docs/examples/failures"), *options)
        if scenarios:
            scenario_paths = [str(ROOT / "tests/scenarios" / name) for name in SCENARIOS]
            _run_module(docker_engine, "lab", "play", *scenario_paths, "--fabric", COMPOSE)
        if scenarios and as_shipped:
            _run_module(docker_engine, "lab", "chaos", "--fabric", COMPOSE, *CHAOS_OPTIONS)
    note("all checks passed")


def walk(
    folder: Path, profiles: list[str], note: Note, *, build: bool, powershell: bool, linux: bool
) -> None:
    check_commands(folder, note, build=build, powershell=powershell)
    steps = Walkthrough(folder, profiles, note)
    runner.run(steps.run(build=build, powershell=powershell, linux=linux))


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
def _find_or_start_engine(note: Note) -> Iterator[Engine]:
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
