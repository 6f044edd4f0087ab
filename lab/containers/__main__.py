"""Commands behind `make compose-up`, `compose-demo`, `compose-down` and `compose-test`."""

import importlib
import os
import signal
import sys
from pathlib import Path
from types import FrameType, ModuleType
from typing import Annotated

import typer

from cli.confirmation import confirm_deletion
from cli.io import runner
from lab.common.errors import LabError
from lab.containers import image
from lab.containers.compose_file import SAVER_SERVICE
from lab.containers.demo import run_demo
from lab.containers.published import api_urls, console_url
from lab.net.compose.docker import (
    IMAGE,
    PROJECT,
    ROOT,
    compose,
    project_objects,
    remove,
    run_command,
)
from lab.process.interrupts import TERMINATION_SIGNALS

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
    options = () if image.has_base_image() else ("--no-build",)
    if options:
        os.environ["HVLAB_BASE"] = IMAGE  # Compose would try to pull the base
    compose(profiles or [], "up", "--detach", *options)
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
    _load_test().walk(folder, profiles or [], note, build=build, powershell=powershell, linux=linux)


@app.command()
def demo() -> None:
    """Migrate a VM, disconnect a network and kill a node in the running lab."""
    runner.run(run_demo(api_urls(), note))


@app.command()
def down(
    keep: Annotated[
        bool, typer.Option("--keep", help="Save the VMs, and keep the volumes.")
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Delete the volumes without asking.")] = False,
) -> None:
    """Stop the containers, and remove them with their networks and volumes."""
    if not (keep or yes) and project_objects("volume"):
        confirm_deletion(
            runner.prompt_terminal,
            "the volumes of the lab in compose/, with its VMs and disks",
            "--keep to keep them; with make, that is YES=1 or KEEP=1",
        )
    for saver in project_objects("container", f"service={SAVER_SERVICE}") if keep else ():
        note("saving the running VMs")
        run_command(["docker", "container", "stop", saver])
    remove(f"com.docker.compose.project={PROJECT}", keeps_volumes=keep)
    note("removed containers and networks" if keep else "removed containers, networks and volumes")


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
    _load_test().run(
        profiles or [],
        note,
        as_shipped=as_shipped,
        powershell=powershell,
        linux=linux,
        scenarios=scenarios,
        examples=examples,
    )


def _load_test() -> ModuleType:
    """Import the test's code, which is not installed with hvlab."""
    if not (ROOT / "tests/compose").is_dir():
        raise LabError("the Compose test needs a checkout of hvlab: run make compose-test in one")
    sys.path.insert(0, str(ROOT))
    return importlib.import_module("tests.compose.steps")


def _on_signal(_signal: int, _frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt once and ignore further signals, so that clean-up can finish."""
    for sig in TERMINATION_SIGNALS:
        signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt


if __name__ == "__main__":
    for number in TERMINATION_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:  # if ignored, the parent cleans up
            signal.signal(number, _on_signal)
    runner.main(lambda _word: app, runner.LiveRunner())
