"""Locate hvlab's implementation packages.

`agent`, `lab`, `cli` and the rest have generic names that a user's project may also use. A wheel
therefore installs them in `hvlab/_packages/` (see setup.py); in a checkout they lie beside
`hvlab/`. hvlab's own processes put that folder first on `sys.path`. In every other process,
`finder` supplies only the modules that the user does not have.

Importing this module does not change `sys.path`.
"""

from pathlib import Path

_PUBLIC = Path(__file__).resolve().parent.parent
_PRIVATE = _PUBLIC / "_packages"

ROOT = _PRIVATE if _PRIVATE.is_dir() else _PUBLIC.parent
"""The folder that contains `agent/`, `lab/` and the other implementation packages."""
