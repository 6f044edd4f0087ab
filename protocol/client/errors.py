"""The errors of the API client. Other packages import them from `cli.errors`.

Commands print them, and `hvlab.io.api` translates them into the public `hvlab.errors`.
"""

from collections.abc import Mapping
from typing import Any, ClassVar

EXIT_OK, EXIT_FAILED, EXIT_USAGE, EXIT_NO_API, EXIT_INCONCLUSIVE = 0, 1, 2, 3, 4


class CliError(Exception):
    """Base class of CLI errors. The message is one sentence that the user can act on."""

    exit_code: ClassVar[int] = EXIT_FAILED
    code: str = "failed"
    is_internal: ClassVar[bool] = False
    """Whether the cause is a bug in hvlab, which the general codes do not tell."""


class NoApi(CliError):
    """No hvlab API could be reached, so nothing was done."""

    exit_code = EXIT_NO_API
    code = "no-api"


class TlsFailed(NoApi):
    """The TLS handshake failed, so nothing was sent. Retrying does not help."""


class LeaderWithoutTls(NoApi):
    """A follower refused the request, and its leader could be asked only without TLS."""


class Inconclusive(CliError):
    """The operation may or may not have happened. Check before retrying."""

    exit_code = EXIT_INCONCLUSIVE
    code = "inconclusive"


class RequestRefused(CliError):
    """The cluster refused the request. `body` is its full response."""

    def __init__(self, status: int, code: str, message: str, body: Mapping[str, Any]) -> None:
        super().__init__(message)
        self.status, self.code, self.body = status, code, body
