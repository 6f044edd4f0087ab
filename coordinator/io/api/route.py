"""Routes, calls and replies.

A `Route` holds everything that the server and the OpenAPI document need.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from pydantic import BaseModel

from coordinator.requests import Accepted, Declined, Response, Unknown
from protocol.windows_errors import WIN32_BY_CODE, format_hresult, to_hresult

BASE = "/api/v1"
EVENT_STREAM = "text/event-stream"
REQUIRE_QUORUM = "Hvlab-Require-Quorum"
"""With the value 1, this request header makes a read fail while the cluster is not running."""


@dataclass(frozen=True, slots=True)
class Call:
    """A validated request: path parameters, parsed body and parsed query."""

    path_params: Mapping[str, str]
    body: Any = None
    query: Any = None
    requires_quorum: bool = False


@dataclass(frozen=True, slots=True)
class Reply:
    status: int
    data: Any


Handler = Callable[[Call], Awaitable[Reply]]


@dataclass(frozen=True, slots=True)
class Route:
    """One API operation.

    `response_type` is the body sent with `status`; every error is an `Error`.
    """

    method: str
    path: str
    name: str
    summary: str
    response_type: Any
    handle: Handler
    status: int = HTTPStatus.OK
    body: type[BaseModel] | None = None
    query: type[BaseModel] | None = None
    error_statuses: tuple[int, ...] = ()

    @property
    def is_body_optional(self) -> bool:
        return self.body is None or not any(
            field.is_required() for field in self.body.model_fields.values()
        )


def error(status: int, code: str, message: str) -> Reply:
    problem: dict[str, Any] = {"code": code, "message": message}
    if (win32 := WIN32_BY_CODE.get(code)) is not None:
        problem |= {"windows_code": win32, "hresult": format_hresult(to_hresult(win32))}
    return Reply(status, {"error": problem})


def to_reply(response: Response, status: int) -> Reply:
    """Convert the core's response to an HTTP reply, with `status` on success."""
    match response:
        case Accepted(body):
            return Reply(status, body)
        case Declined(error_status, code, message):
            return error(error_status, code, message)
        case Unknown(message):
            return error(HTTPStatus.GATEWAY_TIMEOUT, "unknown-outcome", message)
