"""The image: by the Dockerfile where there is a base for it, else of what this machine has."""

import hashlib
import importlib.metadata
import os
import re
import tomllib
from collections.abc import Callable
from pathlib import Path

from hvlab._root import package_files
from lab.containers import debian, machine_image
from lab.containers.docker import FOLDER, IMAGE, ROOT, check_engine, said, works
from lab.errors import LabError

PYTHON = "python:3.13-slim"
"""As the Dockerfile has it."""

MADE_OF = "hvlab.made-of"
"""The label of an image that tells what of ours is in it."""

Note = Callable[[str], None]


def provide(note: Note) -> None:
    """The image that HVLAB_IMAGE names, or that of this checkout, which is made if it is not there.

    LabError if there is none of that name.
    """
    check_engine()
    if named := os.environ.get("HVLAB_IMAGE"):
        if not works("docker", "image", "inspect", named) and not works("docker", "pull", named):
            raise LabError(
                f"there is no image {named!r}, which HVLAB_IMAGE names: build or pull it"
            )
        return
    form = f'{{{{index .Config.Labels "{MADE_OF}"}}}}'
    there = works("docker", "image", "inspect", IMAGE)
    if there and said(["docker", "image", "inspect", "--format", form, IMAGE]) == made_of():
        return
    build(note)


def made_of() -> str:
    """By which two checkouts are told apart: all that is ours in the image."""
    found = hashlib.sha256()
    for name, path in package_files():
        found.update(f"{name} {path.stat().st_size}\0".encode())
        found.update(path.read_bytes())
    return found.hexdigest()


def build(note: Note, *, as_shipped: bool = False) -> None:
    """Make the image `hvlab` of this checkout; `as_shipped`: by the Dockerfile if that can be."""
    check_engine()
    if works("docker", "image", "inspect", PYTHON) or works("docker", "pull", PYTHON):
        note(f"building the image on {PYTHON}")
        _by_dockerfile(ROOT, ["PIP_INDEX_URL"] if "PIP_INDEX_URL" in os.environ else [])
        return
    if as_shipped and debian.can_be_made():
        note("no registry is reached: building the image on a Debian that debootstrap makes")
        with debian.base() as (base, context):
            _by_dockerfile(context, [f"BASE={base}", "PIP_NO_INDEX=1"])
        return
    note("no registry is reached: making the image of this machine's own Python")
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    machine_image.make(IMAGE, needed(project["dependencies"]), {MADE_OF: made_of()})


def _by_dockerfile(context: Path, arguments: list[str]) -> None:
    told = [word for argument in arguments for word in ("--build-arg", argument)]
    file, label = str(FOLDER / "Dockerfile"), f"{MADE_OF}={made_of()}"
    said(["docker", "build", "--tag", IMAGE, "--file", file, "--label", label, *told, str(context)])


def _requirements(name: str) -> list[str] | None:
    """What an installed package says that it needs; None: it is not here."""
    try:
        return importlib.metadata.requires(name) or []
    except importlib.metadata.PackageNotFoundError:
        return None


def needed(
    dependencies: list[str], requirements: Callable[[str], list[str] | None] = _requirements
) -> list[str]:
    """The installed packages that these come to; what is not here is for other systems."""
    found: dict[str, None] = {}
    left = list(dependencies)
    while left:
        word = left.pop()
        name = re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", word)[0]).lower()
        if "extra ==" in word or name in found or (more := requirements(name)) is None:
            continue
        found[name] = None
        left += more
    return sorted(found)
