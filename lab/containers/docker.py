"""Docker and compose as people call them, each call with its end: what it printed, or why not."""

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
"""The label of an image that names what else is in it."""

TOLD_LINES = 5


def said(
    argv: Sequence[str], stdin: IO[bytes] | None = None, env: Mapping[str, str] | None = None
) -> str:
    """What the command printed; LabError with its last lines if it failed."""
    try:
        done = subprocess.run(
            argv, stdin=stdin, env=env, capture_output=True, text=True, check=False
        )
    except FileNotFoundError as exc:
        raise LabError(f"{argv[0]} is not installed: on Debian, make compose-test does it") from exc
    if done.returncode:
        last = " ".join((done.stderr.strip() or done.stdout.strip()).splitlines()[-TOLD_LINES:])
        raise LabError(f"{' '.join(argv)[:80]} failed ({done.returncode}): {last}")
    return done.stdout.strip()


def works(*argv: str) -> bool:
    """Whether the command is there and ends well."""
    try:
        return subprocess.run(argv, capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def runs_here() -> bool:
    """Whether an engine answers."""
    return works("docker", "version")


def check_engine() -> None:
    """LabError if there is nobody to ask for containers."""
    if not runs_here():
        raise LabError("no container engine answers: start one; make compose-test brings its own")


@functools.cache
def _composing() -> tuple[str, ...]:
    """The plugin of today, or the program that was before it."""
    check_engine()
    if works("docker", "compose", "version"):
        return ("docker", "compose")
    if shutil.which("docker-compose") is None:
        raise LabError("neither docker compose nor docker-compose is installed: install one")
    return ("docker-compose",)


def compose(profiles: Sequence[str], *words: str) -> str:
    """A word to the lab of `compose/`, as these profiles have it."""
    return compose_files(PROJECT, files_of(profiles), *words)


def compose_files(project: str, files: Sequence[Path], *words: str) -> str:
    """A word to the lab that these files make together."""
    named = [word for path in files for word in ("--file", str(path))]
    argv = [*_composing(), "--project-name", project, *named, *words]
    return said(argv, env={**_own_images(), **os.environ})


def _own_images() -> dict[str, str]:
    """Settings of compose files for programs of others that our own image has, too."""
    label = f'{{{{index .Config.Labels "{HAS}"}}}}'
    has = said(["docker", "image", "inspect", "--format", label, IMAGE]).split()
    return {f"HVLAB_{name.upper()}_IMAGE": IMAGE for name in has}


def files_of(profiles: Sequence[str]) -> tuple[Path, ...]:
    """A lab of its own comes first, and what is put beside it later; LabError names what is not."""
    known = {path.name.split(".")[1] for path in FOLDER.glob("compose.*.yaml")}
    if unknown := sorted(set(profiles) - known):
        names = ", ".join(sorted(known))
        raise LabError(f"there is no profile {unknown[0]!r}: there are {names}")
    labs = [profile for profile in profiles if topology_path(profile).exists()]
    if len(labs) > 1:
        raise LabError(f"{labs[0]} and {labs[1]} are both labs of their own: choose one of them")
    first = FOLDER / f"compose.{labs[0]}.yaml" if labs else FOLDER / "compose.yaml"
    beside = (FOLDER / f"compose.{name}.yaml" for name in profiles if name not in labs)
    return (first, *beside)


def topology_path(profile: str = "") -> Path:
    return FOLDER / (f"topology.{profile}.yaml" if profile else "topology.yaml")


def parts(kind: str, *filters: str, form: str = "") -> list[str]:
    """The lab's containers, networks or volumes, whichever profiles it was started with: by their
    ids, or as docker's `form` shows them.
    """
    labels = (f"project={PROJECT}", *filters)
    return labelled(kind, *(f"com.docker.compose.{label}" for label in labels), form=form)


def labelled(kind: str, *labels: str, form: str = "") -> list[str]:
    """All containers, networks or volumes that have these labels, in the same way."""
    every = ("--all",) if kind == "container" else ()
    shown = ("--format", form) if form else ("--quiet",)
    wanted = [word for label in labels for word in ("--filter", f"label={label}")]
    return said(["docker", kind, "ls", *shown, *every, *wanted]).splitlines()


def remove(*labels: str) -> int:
    """End and remove what has these labels: containers, networks and volumes; how many."""
    gone = 0
    for kind, how in (("container", ["--force"]), ("network", []), ("volume", [])):
        if found := labelled(kind, *labels):
            said(["docker", kind, "rm", *how, *found])
            gone += len(found)
    return gone


def container(service: str) -> str:
    """The id of a program's container, which stands or has ended."""
    found = parts("container", f"service={service}")
    if not found:
        raise LabError(f"{service} has no container: start the lab with make compose-up")
    return found[0]


def network(name: str) -> str:
    """What docker calls a network of the topology."""
    return f"{PROJECT}_{name}"
