"""Where hvlab's packages are, and the environment in which a child process imports them.

A wheel installs them in `hvlab/_packages/`; in a checkout they lie beside `hvlab/`.
"""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path

PACKAGES = (
    "agent",
    "cli",
    "console",
    "coordinator",
    "hvlab",
    "lab",
    "linux_image",
    "protocol",
    "san",
    "windows",
)

ROOT = Path(__file__).resolve().parents[2]
"""The folder that contains `agent/`, `lab/` and the other implementation packages."""

_PRIVATE_FOLDER = "_packages"

ACCELERATOR_VARIABLE = "HVLAB_ACCELERATOR"
FORK_SERVER_VARIABLE = "HVLAB_FORK_SERVER"
FORK_SERVER_NAME = os.environ.get(FORK_SERVER_VARIABLE) or os.urandom(16).hex()
"""Processes with the same name share a fork server, once one of them has started it."""


def child_environment(base: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return `base`, changed so that a Python child process imports hvlab's packages first.

    Pass it to every child that runs one of our modules. The user's PYTHONPATH stays visible behind
    ours, because policy files may import from it. The child's current directory is not searched.
    """
    inherited = base.get("PYTHONPATH", "").split(os.pathsep)
    path = dict.fromkeys(filter(None, (str(ROOT), *inherited)))
    return {
        **base,
        "PYTHONPATH": os.pathsep.join(path),
        "PYTHONSAFEPATH": "1",
        FORK_SERVER_VARIABLE: FORK_SERVER_NAME,
    }


def package_files() -> Iterator[tuple[Path, Path]]:
    """Yield each source and data file as (path in a checkout, actual path), in a fixed order."""
    for package in PACKAGES:
        is_around_root = package == "hvlab" and not (ROOT / package).is_dir()
        parent = ROOT.parents[1] if is_around_root else ROOT
        for path in sorted((parent / package).rglob("*")):
            name = path.relative_to(parent)
            if path.is_file() and path.suffix != ".pyc" and _PRIVATE_FOLDER not in name.parts:
                yield name, path
