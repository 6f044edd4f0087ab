"""The errors that reach a user, as a command's exit code or as an exception of `hvlab`.

```text
LabError
├── the errors of `lab.common.errors`
└── CliError                 those of the API client and the commands
    ├── Refused              nothing was done, unless it is `Failed`
    ├── Unreachable          nothing was done
    └── Inconclusive         the operation may have happened
```
"""

from collections.abc import Mapping
from typing import Any, ClassVar

from protocol.remedies import Remedy, as_python, as_shell, read_remedies, with_remedies

EXIT_OK, EXIT_FAILED, EXIT_USAGE, EXIT_NO_API, EXIT_INCONCLUSIVE = 0, 1, 2, 3, 4


class LabError(Exception):
    """An operation on a lab failed. The message is one sentence that the user can act on."""

    definite: ClassVar[bool] = True
    """True if the operation had no effect and never will, so a retry is safe.

    If False, check first.
    """

    code: str = ""
    """A stable error code, such as `node-busy`. docs/reference/api.md lists the cluster's codes."""

    exit_code: ClassVar[int] = EXIT_FAILED
    is_internal: ClassVar[bool] = False
    """Whether the cause is a bug in hvlab, which the general codes do not tell."""

    remedies: tuple[Remedy, ...] = ()

    def __init__(self, message: str, code: str = "", remedies: tuple[Remedy, ...] = ()) -> None:
        super().__init__(message)
        self.remedies = remedies
        if code:
            self.code = code

    @property
    def message(self) -> str:
        """The message without the commands of its remedies."""
        return super().__str__()

    def __str__(self) -> str:
        return with_remedies(self.message, self.remedies, as_shell)


class CliError(LabError):
    """A request or a command failed."""

    code = "failed"


class Refused(CliError):
    """The cluster or the command refused the operation. The message says why."""


class Failed(Refused):
    """The operation was accepted, and ended without the requested state or with lost memory."""

    definite = False


class UsageError(Refused):
    """Invalid arguments. The message names the argument and what was expected."""

    exit_code = EXIT_USAGE
    code = "usage-error"


class RequestRefused(Refused):
    """The cluster refused the request. `body` is its full response."""

    def __init__(self, status: int, code: str, message: str, body: Mapping[str, Any]) -> None:
        super().__init__(message, code, read_remedies(body.get("error", {})))
        self.status = status
        self.body = body


class BadRequest(RequestRefused):
    """The cluster rejected an argument as invalid (HTTP 422)."""

    exit_code = EXIT_USAGE


class Unreachable(CliError):
    """The lab or its API could not be reached, so nothing was done."""

    exit_code = EXIT_NO_API
    code = "no-api"


class TlsFailed(Unreachable):
    """The TLS handshake failed, so nothing was sent. Retrying does not help."""


class LeaderWithoutTls(Unreachable):
    """A follower refused the request, and its leader could be asked only without TLS."""


class Inconclusive(CliError):
    """The response was lost or timed out, so the operation may have happened.

    Also raised for an armed fault that never fired or a call that was never awaited, because the
    test then proves nothing.
    """

    definite = False
    exit_code = EXIT_INCONCLUSIVE
    code = "inconclusive"


class ServerError(Inconclusive):
    """The API answered with a status from 500 on, and with the code `api_code`."""

    def __init__(self, message: str, api_code: str) -> None:
        super().__init__(message)
        self.api_code = api_code


class InternalServerError(ServerError):
    """The coordinator's handler of the request has crashed (HTTP 500)."""

    is_internal = True


def error_for_response(status: int, code: str, message: str, body: Mapping[str, Any]) -> CliError:
    """Return the error for an unsuccessful API response."""
    if status == 422:
        return BadRequest(status, code, message, body)
    if status == 500:
        return InternalServerError(message, code)
    if status >= 500 and status != 503:
        return ServerError(message, code)
    return RequestRefused(status, code, message, body)


def python_message(error: Mapping[str, Any]) -> str:
    """Return the message of an error's JSON for a caller of `Lab`."""
    return with_remedies(error["message"], read_remedies(error), as_python)


def is_lab_error(failure: Any) -> bool:
    """As a module's `__tracebackhide__`, hide its frames from pytest unless hvlab has a bug."""
    return isinstance(getattr(failure, "value", None), LabError)
