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
from collections.abc import Mapping
from typing import Any, ClassVar

EXIT_OK, EXIT_FAILED, EXIT_USAGE, EXIT_NO_API, EXIT_INCONCLUSIVE = 0, 1, 2, 3, 4


class CliError(Exception):
    """Base class of CLI errors. The message is one sentence that the user can act on."""

    exit_code: ClassVar[int] = EXIT_FAILED
    code: str = "failed"


class UsageError(CliError):
    """Invalid arguments. The message names the argument and what was expected."""

    exit_code = EXIT_USAGE
    code = "bad-words"


class NoApi(CliError):
    """No hvlab API could be reached, so nothing was done."""

    exit_code = EXIT_NO_API
    code = "no-api"


class TlsFailed(NoApi):
    """The TLS handshake failed, so nothing was sent. Retrying does not help."""


class NoLinuxImage(CliError):
    """The Linux guest image is missing or damaged, or cannot be built."""

    code = "no-linux-image"


class Inconclusive(CliError):
    """The operation may or may not have happened. Check before retrying."""

    exit_code = EXIT_INCONCLUSIVE
    code = "inconclusive"


class Interrupted(CliError):
    """The user pressed Ctrl-C."""

    code = "interrupted"


class RequestRefused(CliError):
    """The cluster refused the request. `body` is its full response."""

    def __init__(self, status: int, code: str, message: str, body: Mapping[str, Any]) -> None:
        super().__init__(message)
        self.status, self.code, self.body = status, code, body


class BadRequest(RequestRefused):
    """The cluster rejected an argument as invalid (HTTP 422)."""

    exit_code = EXIT_USAGE


def error_for_response(status: int, code: str, message: str, body: Mapping[str, Any]) -> CliError:
    """Return the error for an unsuccessful API response."""
    if status == 422:
        return BadRequest(status, code, message, body)
    if status >= 500 and status != 503:
        return Inconclusive(message)
    return RequestRefused(status, code, message, body)


def error_json(error: Exception) -> dict[str, Any]:
    """Return the error as `--json` prints it. Without a `code`, its class name supplies one."""
    words = re.findall("[A-Z][a-z]*", type(error).__name__)
    code = getattr(error, "code", "-".join(words).lower())
    return {"error": {"code": code, "message": str(error)}}
