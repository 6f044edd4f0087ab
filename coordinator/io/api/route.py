"""Routes, calls and replies.

A `Route` holds everything that the server and the OpenAPI document need. Declare one with `@route`.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from inspect import getdoc, isfunction
from typing import Any, TypeVar

from pydantic import BaseModel
from pydantic.alias_generators import to_camel

from coordinator.requests import Accepted, Declined, Response, Unknown
from protocol.error_codes import ErrorCode
from protocol.remedies import remedy_fields
from protocol.windows.errors import format_hresult, to_hresult

BASE = "/api/v1"
EVENT_STREAM = "text/event-stream"
REQUIRE_QUORUM = "Hvlab-Require-Quorum"
"""With the value 1, this request header makes a read fail while the cluster is not running."""

OK, CREATED, ACCEPTED = HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
MISDIRECTED = HTTPStatus.MISDIRECTED_REQUEST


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
    status: int = OK
    body: type[BaseModel] | None = None
    query: type[BaseModel] | None = None
    error_statuses: tuple[int, ...] = ()

    @property
    def is_body_optional(self) -> bool:
        return self.body is None or not any(
            field.is_required() for field in self.body.model_fields.values()
        )


Method = TypeVar("Method", bound=Callable[[Any, Call], Awaitable[Reply]])
_DECLARED: dict[object, Callable[[Handler], Route]] = {}
DECLARED_PATHS: set[str] = set()


def route(
    method: str,
    path: str,
    response_type: Any,
    status: int = OK,
    *,
    body: type[BaseModel] | None = None,
    query: type[BaseModel] | None = None,
    errors: tuple[int, ...] | None = None,
) -> Callable[[Method], Method]:
    """Declare the decorated method as the handler of a route.

    The method's name, in camel case, is the public operation id, and the first line of its
    docstring is the summary. `errors` are the statuses to document beside the common ones. The
    default is 404 and 409 for a write, and 404 for a read with a path parameter.
    """
    if errors is None:
        errors = (NOT_FOUND, CONFLICT) if method != "GET" else (NOT_FOUND,) if "{" in path else ()

    def declare(handler: Method) -> Method:
        name = to_camel(handler.__name__)
        summary = (getdoc(handler) or "").partition("\n")[0].removesuffix(".")
        described = partial(Route, method, path, name, summary, response_type)
        _DECLARED[handler] = lambda bound: described(bound, status, body, query, errors)
        DECLARED_PATHS.add(path)
        return handler

    return declare


def routes_of(handlers: object) -> Iterator[Route]:
    """Yield the routes that the class of `handlers` declares, bound to that object."""
    for member in vars(type(handlers)).values():
        if isfunction(member) and member in _DECLARED:
            yield _DECLARED[member](partial(member, handlers))


def error(code: ErrorCode, message: str, *, other_status: int | None = None) -> Reply:
    """Return the reply to a request that is refused without asking the core."""
    return refusal_reply(Declined(code, message, other_status=other_status))


def refusal_reply(refusal: Declined) -> Reply:
    problem: dict[str, Any] = {"code": refusal.code.value, "message": refusal.message}
    if (win32 := refusal.other_win32 or refusal.code.win32) is not None:
        problem["windows_code"] = win32.value
        problem["hresult"] = format_hresult(to_hresult(win32))
    if refusal.is_lab_limit:
        problem["lab_limit"] = True
    if refusal.waits_for:
        problem["waits_for"] = refusal.waits_for
    if refusal.unknown_name is not None:
        problem["unknown_name"] = refusal.unknown_name
    return Reply(refusal.status, {"error": problem | remedy_fields(refusal.remedies)})


def to_reply(response: Response, status: int) -> Reply:
    """Convert the core's response to an HTTP reply, with `status` on success."""
    match response:
        case Accepted(body):
            return Reply(status, body)
        case Declined():
            return refusal_reply(response)
        case Unknown(message):
            return error(ErrorCode.UNKNOWN_OUTCOME, message)
