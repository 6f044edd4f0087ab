"""The API client as `Lab` uses it: it raises only the documented classes of errors."""

from collections.abc import Awaitable, Iterable, Mapping
from typing import Any

from hvlab._shared import (
    RETRY_TIMEOUT_S,
    ApiClient,
    ErrorCode,
    LeaderWithoutTls,
    RequestRefused,
    ServerError,
    Transport,
    python_message,
)
from hvlab.errors import Inconclusive, Refused, Unreachable, is_expected

__tracebackhide__ = is_expected


class Api:
    """A client for a lab's coordinators. It is not bound to an event loop."""

    def __init__(self, urls: Iterable[str], timeout_s: float = RETRY_TIMEOUT_S) -> None:
        self._client = ApiClient(",".join(urls), Transport(), timeout_s=timeout_s)

    async def get(self, path: str, **query: Any) -> Any:
        return await _with_public_errors(self._client.get(path, **query))

    async def post(self, path: str, body: Mapping[str, Any]) -> Any:
        return await _with_public_errors(self._client.post(path, dict(body)))

    async def patch(self, path: str, body: Mapping[str, Any]) -> Any:
        return await _with_public_errors(self._client.patch(path, dict(body)))


async def _with_public_errors(request: Awaitable[Any]) -> Any:
    """Also drop the client's frames, which tell a test's author nothing."""
    try:
        return await request
    except LeaderWithoutTls as error:
        raise Refused(str(error), ErrorCode.NOT_LEADER.value) from None
    except ServerError as error:
        raise Inconclusive(str(error), error.api_code) from None
    except Inconclusive as error:
        raise Inconclusive(str(error), error.code) from None
    except Unreachable as error:
        raise Unreachable(str(error), error.code) from None
    except RequestRefused as error:
        raise Refused(python_message(error.body["error"]), error.code) from None
    except Refused as error:
        raise Refused(str(error), error.code) from None
