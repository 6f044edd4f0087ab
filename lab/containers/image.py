"""Build the image: from the Dockerfile if a base image is available, else from local files."""

import hashlib
import importlib.metadata
import os
import re
import tomllib
from collections.abc import Callable
from pathlib import Path

from lab.common.errors import LabError
from lab.containers import debian, machine_image
from lab.net.compose.docker import FOLDER, IMAGE, ROOT, check_engine, run_command, succeeds
from protocol.io.packages import package_files

BASE_IMAGE = "python:3.13-slim"
"""The Dockerfile's default base image."""

SOURCE_HASH_LABEL = "hvlab.made-of"
"""The image label that holds the hash of hvlab's source files."""

POWERSHELL_INSTALLER = "py-rattler"
"""Large, and of no use in an image for a machine that reaches no registry."""

Note = Callable[[str], None]


def ensure_image(note: Note) -> None:
    """Ensure that the image exists: the one in HVLAB_IMAGE, or else one built from this checkout.

    Raises LabError if the image in HVLAB_IMAGE is missing and cannot be pulled.
    """
    check_engine()
    if named := os.environ.get("HVLAB_IMAGE"):
        if not succeeds("docker", "image", "inspect", named) and not succeeds(
            "docker", "pull", named
        ):
            raise LabError(f"image {named!r} (from HVLAB_IMAGE) not found: build or pull it")
        return
    template = f'{{{{index .Config.Labels "{SOURCE_HASH_LABEL}"}}}}'
    exists = succeeds("docker", "image", "inspect", IMAGE)
    if (
        exists
        and run_command(["docker", "image", "inspect", "--format", template, IMAGE])
        == source_hash()
    ):
        return
    build(note, powershell=has_base_image())  # no scenario needs it, so do not copy it


def source_hash() -> str:
    """Return a hash of the hvlab files that go into the image."""
    digest = hashlib.sha256()
    for name, path in package_files():
        digest.update(f"{name} {path.stat().st_size}\0".encode())
        digest.update(path.read_bytes())
    return digest.hexdigest()


def has_base_image() -> bool:
    """Return whether the Dockerfile's base image is present or can be pulled."""
    return succeeds("docker", "image", "inspect", BASE_IMAGE) or succeeds(
        "docker", "pull", BASE_IMAGE
    )


def build(note: Note, *, as_shipped: bool = False, powershell: bool = True) -> None:
    """Build the `hvlab` image from this checkout.

    Without a registry, `as_shipped` uses the Dockerfile on a debootstrap base if possible.
    """
    check_engine()
    wanted = [] if powershell else ["POWERSHELL=no"]
    if has_base_image():
        note(f"building the image on {BASE_IMAGE}")
        _build_from_dockerfile(ROOT, [*wanted, "PIP_INDEX_URL", "HVLAB_CONDA_MIRROR"])
    elif as_shipped and debian.can_bootstrap():
        note("no registry is reachable: building the image on a debootstrap base")
        with debian.offline_checkout() as context:
            _build_from_dockerfile(context, [*wanted, f"BASE={debian.BASE}", "PIP_NO_INDEX=1"])
    else:
        build_from_machine(note, powershell=powershell)


def build_from_machine(note: Note, *, powershell: bool) -> bool:
    """Build the image from this machine's files. Return whether it has PowerShell."""
    note("no registry is reachable: building the image from this machine's Python")
    prefix = machine_image.powershell_prefix() if powershell else None
    if powershell and prefix is None:
        note("the image has no PowerShell: run hvlab shell once on this machine to install it")
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    wanted = (
        requirement
        for requirement in project["dependencies"]
        if not requirement.startswith(POWERSHELL_INSTALLER)
    )
    distributions = resolve_dependencies(list(wanted))
    machine_image.make(IMAGE, distributions, {SOURCE_HASH_LABEL: source_hash()}, prefix)
    return prefix is not None


def _build_from_dockerfile(context: Path, arguments: list[str]) -> None:
    options = ["--tag", IMAGE, "--file", str(FOLDER / "Dockerfile")]
    options += ["--label", f"{SOURCE_HASH_LABEL}={source_hash()}"]
    options += [item for argument in arguments for item in ("--build-arg", argument)]
    run_command(["docker", "build", *options, str(context)])


def _requirements(name: str) -> list[str] | None:
    """Return a package's declared requirements, or None if it is not installed."""
    try:
        return importlib.metadata.requires(name) or []
    except importlib.metadata.PackageNotFoundError:
        return None


def resolve_dependencies(
    dependencies: list[str], requirements: Callable[[str], list[str] | None] = _requirements
) -> list[str]:
    """Return `dependencies` and their transitive requirements.

    Packages that are not installed are assumed to be for other platforms and are skipped.
    """
    resolved: dict[str, None] = {}
    pending = list(dependencies)
    while pending:
        item = pending.pop()
        name = re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", item)[0]).lower()
        if "extra ==" in item or name in resolved or (more := requirements(name)) is None:
            continue
        resolved[name] = None
        pending += more
    return sorted(resolved)
