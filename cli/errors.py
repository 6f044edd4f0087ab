"""CLI errors and their exit codes.

```text
0  success
1  the operation failed or was refused
2  usage error
3  no lab or API found
4  inconclusive: the operation may or may not have happened
```
"""

import re
from typing import Any

from protocol.client.errors import (
    EXIT_FAILED,
    EXIT_INCONCLUSIVE,
    EXIT_NO_API,
    EXIT_OK,
    EXIT_USAGE,
    BadRequest,
    CliError,
    Inconclusive,
    LabError,
    RequestRefused,
    TlsFailed,
    Unreachable,
    UsageError,
    error_for_response,
)
from protocol.remedies import remedy_fields

__all__ = [
    "EXIT_FAILED",
    "EXIT_INCONCLUSIVE",
    "EXIT_NO_API",
    "EXIT_OK",
    "EXIT_USAGE",
    "BadRequest",
    "CliError",
    "DeletionNotConfirmed",
    "DiskFull",
    "Inconclusive",
    "InternalError",
    "Interrupted",
    "NoLinuxImage",
    "NoRoomToSave",
    "RequestRefused",
    "TlsFailed",
    "Unreachable",
    "UsageError",
    "error_for_response",
    "error_json",
]


class DeletionNotConfirmed(UsageError):
    code = "deletion-not-confirmed"


class NoRoomToSave(CliError):
    """VMs were not stopped, because their saved states may not fit."""

    code = "no-space"

    def __init__(self, cause: str, remedy: str) -> None:
        super().__init__(f"nothing was stopped, because {cause}. {remedy}")
        self.cause = cause


class NoLinuxImage(CliError):
    """The Linux guest image is missing or damaged, or cannot be built."""

    code = "no-linux-image"


class BadContainerImage(CliError):
    """A saved container image cannot be converted to a disk."""

    code = "bad-disk-image"


class Interrupted(CliError):
    """The user pressed Ctrl-C."""

    code = "interrupted"


class DiskFull(CliError):
    """A file system of this machine, or the user's quota on it, is full."""

    code = "local-disk-full"

    def __init__(self, error: OSError) -> None:
        place = error.filename or "a file"  # a failed write names none
        super().__init__(
            f"cannot write {place} ({error.strerror}), so the command may be partly done: free "
            "space, and repeat it. Labs are in HVLAB_HOME, by default ~/.local/state/hvlab"
        )


class InternalError(CliError):
    """The command has crashed."""

    is_internal = True


def error_json(error: Exception) -> dict[str, Any]:
    """Return the error as `--json` prints it. Without a `code`, its class name supplies one."""
    words = re.findall("[A-Z][a-z]*", type(error).__name__)
    code = getattr(error, "code", "") or "-".join(words).lower()
    internal = {"internal": True} if getattr(error, "is_internal", False) else {}
    if not isinstance(error, LabError):
        return {"error": {"code": code, "message": str(error), **internal}}
    remedies = remedy_fields(error.remedies)
    return {"error": {"code": code, "message": error.message, **remedies, **internal}}
