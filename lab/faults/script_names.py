"""Names for the scripts that another script writes to a temporary file, and then runs."""

import re
from pathlib import PureWindowsPath

GENERATED = "generated.ps1"
RANDOM_NAME = re.compile(r"[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){3}-?[0-9a-fA-F]{12}|^tmp\w+\.tmp")
"""A GUID, or a name from New-TemporaryFile."""


def has_random_name(script: str) -> bool:
    """Such a file has another name in every run, so all of them are called `GENERATED`."""
    return RANDOM_NAME.search(PureWindowsPath(script).name) is not None
