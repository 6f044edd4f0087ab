"""Wrappers for the docker and docker compose command lines."""

import functools
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

from lab.common.errors import LabError
from lab.process.namespaces import missing_capabilities
from protocol.io.packages import ROOT as ROOT

FOLDER = ROOT / "compose"
PROJECT = "hvlab"
IMAGE = "hvlab"
PROGRAMS_LABEL = "hvlab.has"
"""The image label that lists the third-party programs in the image."""

LAB_LABEL = "hvlab.lab"
"""The label on the objects of a lab that has a folder on this machine. Its value is that folder."""

ERROR_LINES = 5


def run_command(
    argv: Sequence[str],
    stdin: IO[bytes] | None = None,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
) -> str:
    """Run a command and return its output. Raises LabError with its last lines if it fails."""
    try:
        done = subprocess.run(
            argv,
            stdin=stdin or subprocess.DEVNULL,
            env=env,
            cwd=cwd,
            capture_output=True,
            text=True,
            check=False,
        )
    except FileNotFoundError as exc:
        raise LabError(
            f"{argv[0]} is not installed: on Debian, make compose-test installs it"
        ) from exc
    if done.returncode:
        last = " ".join((done.stderr.strip() or done.stdout.strip()).splitlines()[-ERROR_LINES:])
        raise LabError(f"{' '.join(argv)[:80]} failed ({done.returncode}): {last}")
    return done.stdout.strip()


def succeeds(*argv: str) -> bool:
    """Return whether the command exists and exits with status 0."""
    try:
        return subprocess.run(argv, capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def is_engine_running() -> bool:
    """Return whether a container engine responds."""
    return succeeds("docker", "version")


def check_capabilities() -> None:
    """Raise LabError without the capabilities to start a private engine."""
    if missing := missing_capabilities():
        raise LabError(
            "no container engine is responding to this user, and starting one needs "
            f"{' and '.join(missing)}: start Docker and check docker version, or use --fabric "
            "loopback"
        )


def check_engine() -> None:
    """Raise LabError if no container engine responds."""
    if not is_engine_running():
        raise LabError(
            "no container engine is responding: start one, or use make compose-test, which "
            "starts a private one"
        )


@functools.cache
def compose_argv() -> tuple[str, ...]:
    """Return the argv of the compose plugin, or else of the legacy docker-compose."""
    check_engine()
    if succeeds("docker", "compose", "version"):
        return ("docker", "compose")
    if shutil.which("docker-compose") is None:
        raise LabError("neither docker compose nor docker-compose is installed: install one")
    return ("docker-compose",)


def compose(profiles: Sequence[str], *args: str) -> str:
    """Run a compose command on the lab in `compose/` with the given profiles."""
    return compose_files(PROJECT, profile_files(profiles), *args)


def compose_files(
    project: str, files: Sequence[Path], *args: str, variables: Mapping[str, str] | None = None
) -> str:
    """Run a compose command on the project that `files` define."""
    named = [arg for path in files for arg in ("--file", str(path))]
    argv = [*compose_argv(), "--project-name", project, *named, *args]
    return run_command(argv, env={**image_overrides(), **os.environ, **(variables or {})})


def image_overrides() -> dict[str, str]:
    """Return variables that make compose use our image for the third-party programs it contains."""
    label = f'{{{{index .Config.Labels "{PROGRAMS_LABEL}"}}}}'
    try:
        included = run_command(["docker", "image", "inspect", "--format", label, IMAGE]).split()
    except LabError:  # it is not built yet
        return {}
    return {f"HVLAB_{name.upper()}_IMAGE": IMAGE for name in included}


def profile_files(profiles: Sequence[str]) -> tuple[Path, ...]:
    """Return the compose files for `profiles`: the lab first, then the add-ons.

    Raises LabError for an unknown profile or for more than one lab.
    """
    known = {path.name.split(".")[1] for path in FOLDER.glob("compose.*.yaml")}
    if unknown := sorted(set(profiles) - known):
        names = ", ".join(sorted(known))
        raise LabError(f"unknown profile {unknown[0]!r}: expected one of {names}")
    labs = [profile for profile in profiles if _is_lab(profile)]
    if len(labs) > 1:
        raise LabError(f"profiles {labs[0]} and {labs[1]} each define a lab: choose one")
    first = FOLDER / f"compose.{labs[0]}.yaml" if labs else FOLDER / "compose.yaml"
    addons = (FOLDER / f"compose.{name}.yaml" for name in profiles if name not in labs)
    return (first, *addons)


def _is_lab(profile: str) -> bool:
    return (FOLDER / f"topology.{profile}.yaml").exists()


def topology_path(*profiles: str) -> Path:
    """Return the topology of the lab that `profiles` select."""
    lab = next(filter(_is_lab, profiles), None)
    return FOLDER / (f"topology.{lab}.yaml" if lab else "topology.yaml")


def project_objects(kind: str, *filters: str, form: str = "") -> list[str]:
    """List the lab's containers, networks or volumes, regardless of profile.

    Returns their ids, or one line each in the given Docker format.
    """
    labels = (f"project={PROJECT}", *filters)
    return list_labelled(kind, *(f"com.docker.compose.{label}" for label in labels), form=form)


def list_labelled(kind: str, *labels: str, form: str = "") -> list[str]:
    """List the containers, networks or volumes with all of `labels`, as ids or formatted lines."""
    every = ("--all",) if kind == "container" else ()
    format_args = ("--format", form) if form else ("--quiet",)
    wanted = [arg for label in labels for arg in ("--filter", f"label={label}")]
    return run_command(["docker", kind, "ls", *format_args, *every, *wanted]).splitlines()


def remove(*labels: str, keeps_volumes: bool = False) -> int:
    """Remove the containers, networks and volumes with all of `labels`; return the count."""
    removed = 0
    kinds = ("container", "network") if keeps_volumes else ("container", "network", "volume")
    for kind in kinds:
        flags = ["--force"] if kind == "container" else []
        # One at a time: after parallel removals, Docker may still count an endpoint on a network.
        for object_id in list_labelled(kind, *labels):
            run_command(["docker", kind, "rm", *flags, object_id])
            removed += 1
    return removed


def container(service: str) -> str:
    """Return the id of a service's container, running or exited."""
    container_ids = project_objects("container", f"service={service}")
    if not container_ids:
        raise LabError(f"{service} has no container: start the lab with docker compose up")
    return container_ids[0]


def network(name: str) -> str:
    """Return Docker's name for a topology network."""
    return f"{PROJECT}_{name}"
