"""Wrappers for the docker and docker compose command lines."""

import functools
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

from hvlab._root import ROOT as ROOT
from lab.errors import LabError

FOLDER = ROOT / "compose"
PROJECT = "hvlab"
IMAGE = "hvlab"
HAS = "hvlab.has"
"""The image label that lists the third-party programs in the image."""

TOLD_LINES = 5


def said(
    argv: Sequence[str], stdin: IO[bytes] | None = None, env: Mapping[str, str] | None = None
) -> str:
    """Run a command and return its output. Raises LabError with its last lines if it fails."""
    try:
        done = subprocess.run(
            argv, stdin=stdin, env=env, capture_output=True, text=True, check=False
        )
    except FileNotFoundError as exc:
        raise LabError(
            f"{argv[0]} is not installed: on Debian, make compose-test installs it"
        ) from exc
    if done.returncode:
        last = " ".join((done.stderr.strip() or done.stdout.strip()).splitlines()[-TOLD_LINES:])
        raise LabError(f"{' '.join(argv)[:80]} failed ({done.returncode}): {last}")
    return done.stdout.strip()


def works(*argv: str) -> bool:
    """Return whether the command exists and exits with status 0."""
    try:
        return subprocess.run(argv, capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def runs_here() -> bool:
    """Return whether a container engine responds."""
    return works("docker", "version")


def check_engine() -> None:
    """Raise LabError if no container engine responds."""
    if not runs_here():
        raise LabError(
            "no container engine is responding: start one, or use make compose-test, which "
            "starts a private one"
        )


@functools.cache
def _composing() -> tuple[str, ...]:
    """Return the argv of the compose plugin, or else of the legacy docker-compose."""
    check_engine()
    if works("docker", "compose", "version"):
        return ("docker", "compose")
    if shutil.which("docker-compose") is None:
        raise LabError("neither docker compose nor docker-compose is installed: install one")
    return ("docker-compose",)


def compose(profiles: Sequence[str], *words: str) -> str:
    """Run a compose command on the lab in `compose/` with the given profiles."""
    return compose_files(PROJECT, files_of(profiles), *words)


def compose_files(project: str, files: Sequence[Path], *words: str) -> str:
    """Run a compose command on the project that `files` define."""
    named = [word for path in files for word in ("--file", str(path))]
    argv = [*_composing(), "--project-name", project, *named, *words]
    return said(argv, env={**_own_images(), **os.environ})


def _own_images() -> dict[str, str]:
    """Return variables that make compose use our image for the third-party programs it contains."""
    label = f'{{{{index .Config.Labels "{HAS}"}}}}'
    has = said(["docker", "image", "inspect", "--format", label, IMAGE]).split()
    return {f"HVLAB_{name.upper()}_IMAGE": IMAGE for name in has}


def files_of(profiles: Sequence[str]) -> tuple[Path, ...]:
    """Return the compose files for `profiles`: the lab first, then the add-ons.

    Raises LabError for an unknown profile or for more than one lab.
    """
    known = {path.name.split(".")[1] for path in FOLDER.glob("compose.*.yaml")}
    if unknown := sorted(set(profiles) - known):
        names = ", ".join(sorted(known))
        raise LabError(f"unknown profile {unknown[0]!r}: expected one of {names}")
    labs = [profile for profile in profiles if topology_path(profile).exists()]
    if len(labs) > 1:
        raise LabError(f"profiles {labs[0]} and {labs[1]} each define a lab: choose one")
    first = FOLDER / f"compose.{labs[0]}.yaml" if labs else FOLDER / "compose.yaml"
    beside = (FOLDER / f"compose.{name}.yaml" for name in profiles if name not in labs)
    return (first, *beside)


def topology_path(profile: str = "") -> Path:
    return FOLDER / (f"topology.{profile}.yaml" if profile else "topology.yaml")


def parts(kind: str, *filters: str, form: str = "") -> list[str]:
    """List the lab's containers, networks or volumes, regardless of profile.

    Returns their ids, or one line each in the given Docker format.
    """
    labels = (f"project={PROJECT}", *filters)
    return labelled(kind, *(f"com.docker.compose.{label}" for label in labels), form=form)


def labelled(kind: str, *labels: str, form: str = "") -> list[str]:
    """List the containers, networks or volumes with all of `labels`, as ids or formatted lines."""
    every = ("--all",) if kind == "container" else ()
    shown = ("--format", form) if form else ("--quiet",)
    wanted = [word for label in labels for word in ("--filter", f"label={label}")]
    return said(["docker", kind, "ls", *shown, *every, *wanted]).splitlines()


def remove(*labels: str) -> int:
    """Remove the containers, networks and volumes with all of `labels`; return the count."""
    gone = 0
    for kind, how in (("container", ["--force"]), ("network", []), ("volume", [])):
        if found := labelled(kind, *labels):
            said(["docker", kind, "rm", *how, *found])
            gone += len(found)
    return gone


def container(service: str) -> str:
    """Return the id of a service's container, running or exited."""
    found = parts("container", f"service={service}")
    if not found:
        raise LabError(f"{service} has no container: start the lab with make compose-up")
    return found[0]


def network(name: str) -> str:
    """Return Docker's name for a topology network."""
    return f"{PROJECT}_{name}"
