"""Locate hvlab's implementation packages and make them win over others of the same name.

`agent`, `lab`, `cli` and the rest have generic names that a user's project may also use. A wheel
therefore installs them in `hvlab/_packages/` (see setup.py); in a checkout they lie beside
`hvlab/`. hvlab's own processes put that folder first on `sys.path`. In every other process,
`finder` supplies only the modules that the user does not have.

Importing this module does not change `sys.path`.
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
)

_PUBLIC = Path(__file__).resolve().parent.parent
_PRIVATE = _PUBLIC / "_packages"

ROOT = _PRIVATE if _PRIVATE.is_dir() else _PUBLIC.parent
"""The folder that contains `agent/`, `lab/` and the other implementation packages."""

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
        parent = _PUBLIC.parent if package == "hvlab" else ROOT
        for path in sorted((parent / package).rglob("*")):
            name = path.relative_to(parent)
            if path.is_file() and path.suffix != ".pyc" and _PRIVATE.name not in name.parts:
                yield name, path
