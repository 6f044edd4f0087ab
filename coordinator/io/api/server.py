"""The HTTP server: routing, request validation, and JSON responses and errors.

The lab's owner needs no token, and the owner's browser can reach the port on behalf of any page. So
a request must address this server by IP address or by an allowed name (against DNS rebinding), must
not come from another origin, and must have a JSON body or none.
"""

import asyncio
import functools
import ipaddress
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path
from typing import Any

import structlog
from aiohttp import hdrs, web
from pydantic import BaseModel, ValidationError

from coordinator.eventlog.io.event_stream import SUBSCRIBERS_MAX, EventStream
from coordinator.eventlog.io.schemas import FeedQuery
from coordinator.io.api.auth import Authenticator
from coordinator.io.api.docs_page import docs_page
from coordinator.io.api.models import NAME_CHARS_MAX, Body
from coordinator.io.api.openapi import document
from coordinator.io.api.pacing import EncodedJson, to_json
from coordinator.io.api.request_journal import RequestJournal
from coordinator.io.api.route import BASE, DECLARED_PATHS, REQUIRE_QUORUM, Call, Reply, Route, error
from coordinator.io.api.validation_errors import describe_error
from coordinator.status.io.metrics_page import MetricsPage
from coordinator.status.io.schemas import Status, StatusSummary
from coordinator.store.io.etcd_gateway import AccessDenied
from protocol.checkpoints.tree import NAME_CHARS_MAX as CHECKPOINT_CHARS_MAX
from protocol.error_codes import ErrorCode
from protocol.errors import StoreError, StoreIndefinite
from protocol.naming import VM_NAME_CHARS_MAX, is_printable
from protocol.version import VERSION, describe_other_release

BODY_BYTES_MAX = 64 * 1024
WHOLE_BODY_BYTES_MAX = 256 * 1024
"""A longer response is written in pieces, so that other work runs in between."""

LONGER_NAMES = {
    **dict.fromkeys(("vm", "group", "rule"), VM_NAME_CHARS_MAX),
    "checkpoint": CHECKPOINT_CHARS_MAX,
    "resource": len("Virtual Machine Configuration ") + VM_NAME_CHARS_MAX,
    "job": NAME_CHARS_MAX + VM_NAME_CHARS_MAX,  # an id may end in a VM's name
}
"""The path parameters that may be longer than other names, with their limits."""

RELEASE_HEADER = "Hvlab-Release"
NOT_APPLIED_HEADER = "Hvlab-Not-Applied"
HEADERS = {
    RELEASE_HEADER: VERSION,
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'",
    "Cross-Origin-Resource-Policy": "same-origin",
}

ETCD = "etcd"
"""The peer of etcd's rows in `rejected`."""

JOURNAL = web.AppKey("journal", RequestJournal)
CLUSTER_BASE = BASE + "/clusters/{cluster:[^/]+}"  # a stored name may have braces
NextHandler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class RequestRejected(Exception):
    """The request is rejected before it reaches its handler."""

    def __init__(self, code: ErrorCode, message: str) -> None:
        super().__init__(message)
        self.reply = error(code, message)


ClusterLookup = Callable[[str], tuple[Mapping[str, Route], EventStream] | None]
"""Looks up a cluster's routes (by operation id) and event stream; None for an unknown cluster."""

Rejections = Callable[[], list[dict[str, Any]]]
"""Returns this process's recent authentication failures, which belong to no one cluster."""


def _pattern(path: str) -> str:
    return path.replace("}", ":[^/]+}")  # by default, a name cannot have braces


def compile_patterns() -> None:
    """Put the routes' regular expressions into the cache of `re`, for processes forked later.

    Compiling them is half of what a coordinator does to start.
    """
    router = web.UrlDispatcher()
    for path in DECLARED_PATHS:
        for base in (BASE, CLUSTER_BASE):
            router.add_resource(base + _pattern(path))


def application(
    routes: Collection[Route],
    stream: EventStream,
    allowed_names: Collection[str] = (),
    clusters: ClusterLookup = lambda name: None,
    authenticator: Authenticator | None = None,
    rejected: Rejections = list,
    *,
    journal: RequestJournal | None = None,
) -> web.Application:
    """Build the application.

    `allowed_names` are the host names accepted in the Host header. Each route is also served under
    /clusters/NAME for the cluster that `clusters` returns. Without an `authenticator`, the API is
    open to everyone. The status includes what `rejected` returns.
    """
    app = web.Application(
        client_max_size=BODY_BYTES_MAX,
        middlewares=[_error_middleware(allowed_names, authenticator)],
    )
    if journal is not None:
        app[JOURNAL] = journal
    for route in routes:
        pattern = _pattern(route.path)
        app.router.add_route(
            route.method, BASE + pattern, _handler(_with_rejections(route, rejected))
        )
        app.router.add_route(
            route.method, CLUSTER_BASE + pattern, _cluster_handler(route, clusters, rejected)
        )

    @functools.cache
    def cached_document() -> dict[str, Any]:
        """Build the document on first use, because it takes longer than the rest of startup."""
        return document(routes)

    async def openapi(request: web.Request) -> web.Response:
        return _json_response(Reply(HTTPStatus.OK, await asyncio.to_thread(cached_document)))

    async def docs(request: web.Request) -> web.Response:
        page = await asyncio.to_thread(lambda: docs_page(cached_document()))
        return web.Response(text=page, content_type="text/html")

    async def to_docs(request: web.Request) -> web.Response:
        return web.Response(status=HTTPStatus.FOUND, headers={hdrs.LOCATION: "/api/docs"})

    async def events(request: web.Request) -> web.StreamResponse:
        return await _serve_events(request, stream)

    async def cluster_events(request: web.Request) -> web.StreamResponse:
        return await _serve_events(request, _find_cluster(request, clusters)[1])

    async def end_streams(app: web.Application) -> None:
        stream.close()

    app.router.add_get(f"{BASE}/events", events)
    app.router.add_get(f"{CLUSTER_BASE}/events", cluster_events)
    app.router.add_get("/api/openapi.json", openapi)
    app.router.add_get("/api/docs", docs)
    for root in ("/", "/api", "/api/", BASE, f"{BASE}/"):
        app.router.add_get(root, to_docs)
    app.router.add_get("/metrics", MetricsPage(stream).handle)
    app.on_shutdown.append(end_streams)
    return app


def report_not_applied(app: web.Application, marker: Path) -> None:
    """Give each response a header for as long as the file `marker` exists."""

    async def add_header(_request: web.Request, response: web.StreamResponse) -> None:
        if marker.exists():  # noqa: ASYNC240 - a thread would cost more than this call
            response.headers[NOT_APPLIED_HEADER] = "topology"

    app.on_response_prepare.append(add_header)


def unavailable_application(
    cause: Callable[[], StoreError],
    allowed_names: Collection[str],
    authenticator: Authenticator | None,
) -> web.Application:
    """Build an application that answers every request with why the store cannot be opened."""

    async def refuse(request: web.Request) -> web.Response:
        is_denied = isinstance(cause(), AccessDenied)
        code = ErrorCode.STORE_ACCESS_DENIED if is_denied else ErrorCode.STORE_UNAVAILABLE
        message = f"The coordinator is waiting for its store: {cause()}."
        return _json_response(error(code, message))

    app = web.Application(middlewares=[_error_middleware(allowed_names, authenticator)])
    app.router.add_route("*", "/{path:.*}", refuse)
    return app


def _with_rejections(route: Route, rejected: Rejections) -> Route:
    if route.response_type not in (Status, StatusSummary):
        return route

    async def handle(call: Call) -> Reply:
        reply = await route.handle(call)
        if reply.status >= HTTPStatus.BAD_REQUEST:
            denied = next((row for row in rejected() if row["peer"] == ETCD), None)
            if denied is None or reply.status != HTTPStatus.SERVICE_UNAVAILABLE:
                return reply
            message = f"The coordinator cannot use etcd at {denied['address']}: {denied['reason']}."
            return error(ErrorCode.STORE_ACCESS_DENIED, message)
        if isinstance(reply.data, EncodedJson):
            return Reply(reply.status, reply.data.with_field("rejected", rejected()))
        return Reply(reply.status, {**reply.data, "rejected": rejected()})

    return replace(route, handle=handle)


async def _serve_events(request: web.Request, stream: EventStream) -> web.StreamResponse:
    query = _validate(FeedQuery, dict(request.query))
    if stream.is_full:
        message = f"The limit of {SUBSCRIBERS_MAX} event subscribers is reached: close one of them."
        raise RequestRejected(ErrorCode.TOO_MANY_SUBSCRIBERS, message)
    return await stream.serve(request, query.after, query.state)


def _find_cluster(
    request: web.Request, clusters: ClusterLookup
) -> tuple[Mapping[str, Route], EventStream]:
    name = request.match_info["cluster"]
    _check_name(name)
    cluster = clusters(name)
    if cluster is None:
        message = f"There is no cluster {name!r} on this coordinator: /clusters lists its clusters."
        raise RequestRejected(ErrorCode.UNKNOWN_CLUSTER, message)
    return cluster


def _cluster_handler(
    route: Route, clusters: ClusterLookup, rejected: Rejections
) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def handle(request: web.Request) -> web.Response:
        table, _ = _find_cluster(request, clusters)
        return await _handler(_with_rejections(table[route.name], rejected))(request)

    return handle


def _handler(route: Route) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def handle(request: web.Request) -> web.Response:
        for key, name in request.match_info.items():
            _check_name(name, LONGER_NAMES.get(key, NAME_CHARS_MAX))
        query = None
        if route.query is not None:
            query = _validate(route.query, dict(request.query))
        elif request.query:
            raise RequestRejected(
                ErrorCode.BAD_REQUEST,
                f"{route.path} takes no query parameters: remove the query string.",
            )
        body = await _read_body(request, route)
        strict = route.method == hdrs.METH_GET and request.headers.get(REQUIRE_QUORUM) == "1"
        call = Call(dict(request.match_info), body, query, strict)
        if route.method != hdrs.METH_GET and JOURNAL in request.app:
            return _json_response(await request.app[JOURNAL].handle(route, call))
        return _json_response(await route.handle(call))

    return handle


def _check_name(name: str, chars_max: int = NAME_CHARS_MAX) -> None:
    """Reject names that are too long or unprintable, since they appear in errors, records and
    logs.
    """
    if len(name) > chars_max or not is_printable(name):
        raise RequestRejected(
            ErrorCode.NOT_FOUND,
            f"Invalid name {name[:chars_max]!r}: names have 1 to {chars_max} printable characters.",
        )


async def _read_body(request: web.Request, route: Route) -> BaseModel:
    """Parse the body with the route's model. A route without one also accepts an empty object."""
    content = await request.read()
    if content and request.content_type != "application/json":
        raise RequestRejected(
            ErrorCode.NOT_JSON,
            f"Unsupported content type {request.content_type}: send application/json.",
        )
    model = route.body or Body
    if not content and route.is_body_optional:
        content = b"{}"
    checked: BaseModel = _validate(model, content)
    return checked


def _validate(model: type[BaseModel], given: bytes | dict[str, str]) -> Any:
    try:
        if isinstance(given, bytes):
            return model.model_validate_json(given)
        return model.model_validate(given)
    except ValidationError as exc:
        message = describe_error(exc, model)
        raise RequestRejected(ErrorCode.BAD_REQUEST, message) from None


def _refuse_other_release(request: web.Request) -> Reply | None:
    """hvlab's own clients state their release. Other programs need not."""
    release = request.headers.get(RELEASE_HEADER, VERSION)
    if release == VERSION:
        return None
    stated = release[:NAME_CHARS_MAX].encode("ascii", "replace").decode()
    message = f"The client is refused, because {describe_other_release(stated, 'the API')}."
    return error(ErrorCode.OTHER_RELEASE, message)


def _error_middleware(allowed_names: Collection[str], authenticator: Authenticator | None) -> Any:
    """Return the middleware that checks each request's sender and turns failures into JSON
    errors.
    """
    log = structlog.get_logger(part="api")

    @web.middleware
    async def answer(request: web.Request, handler: NextHandler) -> web.StreamResponse:
        try:
            _check_sender(request, allowed_names)
            refusal = None if authenticator is None else authenticator.refusal(request)
            refusal = refusal or _refuse_other_release(request)
            response = await handler(request) if refusal is None else _json_response(refusal)
        except RequestRejected as exc:
            response = _json_response(exc.reply)
        except web.HTTPException as exc:
            response = _json_response(_http_error_reply(request, exc))
            if hdrs.ALLOW in exc.headers:
                response.headers[hdrs.ALLOW] = exc.headers[hdrs.ALLOW]
        except (StoreError, StoreIndefinite) as exc:
            response = _json_response(error(ErrorCode.STORE_FAILED, str(exc)))
        except Exception:
            log.exception("request-failed", method=request.method, path=request.path)
            message = "Internal error. See the coordinator's log for details."
            response = _json_response(error(ErrorCode.INTERNAL, message))
        if not response.prepared:
            response.headers.update(HEADERS)
            if response.status == HTTPStatus.UNAUTHORIZED:
                response.headers[hdrs.WWW_AUTHENTICATE] = 'Bearer realm="hvlab"'
        log.debug("request", method=request.method, path=request.path, status=response.status)
        return response

    return answer


def _check_sender(request: web.Request, allowed_names: Collection[str]) -> None:
    host = request.headers.get(hdrs.HOST, "")
    if not _is_allowed_host(_host_name(host), allowed_names):
        raise RequestRejected(
            ErrorCode.FOREIGN_HOST,
            f"Host {host[:100]!r} is not allowed: address this server by IP address or as "
            "localhost.",
        )
    origin = request.headers.get(hdrs.ORIGIN)
    if origin is not None and origin.lower() != f"{request.scheme}://{host}".lower():
        raise RequestRejected(
            ErrorCode.FOREIGN_ORIGIN,
            "Cross-origin requests are not allowed: call the API from a program.",
        )


def _host_name(host: str) -> str:
    """Return the host of a Host header, without the port or IPv6 brackets."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.partition(":")[0].lower()


def _is_allowed_host(name: str, allowed_names: Collection[str]) -> bool:
    if name == "localhost" or name in allowed_names:
        return True
    try:
        ipaddress.ip_address(name)  # DNS rebinding cannot produce a literal address
    except ValueError:
        return False
    return True


def _http_error_reply(request: web.Request, exc: web.HTTPException) -> Reply:
    match exc:
        case web.HTTPMethodNotAllowed(allowed_methods=allowed):
            methods = ", ".join(sorted(allowed))
            message = f"Method {request.method} is not allowed: {request.path} supports {methods}."
            return error(ErrorCode.METHOD_NOT_ALLOWED, message)
        case web.HTTPNotFound():
            message = f"Unknown path {request.path}: /api/docs lists the API's paths."
            return error(ErrorCode.NOT_FOUND, message)
        case web.HTTPRequestEntityTooLarge():
            message = f"The body exceeds the limit of {BODY_BYTES_MAX} bytes: send a smaller one."
            return error(ErrorCode.TOO_LARGE, message, other_status=413)
        case _:
            return replace(error(ErrorCode.BAD_REQUEST, f"{exc.reason}."), status=exc.status)


def _json_response(reply: Reply) -> web.Response:
    pieces = reply.data.pieces if isinstance(reply.data, EncodedJson) else [to_json(reply.data)]
    size = sum(map(len, pieces))  # in bytes too: the JSON is ASCII
    if size <= WHOLE_BODY_BYTES_MAX or len(pieces) == 1:
        text = "".join(pieces)
        return web.Response(text=text, status=reply.status, content_type="application/json")

    async def body() -> AsyncIterator[bytes]:
        for piece in pieces:
            yield piece.encode()
            await asyncio.sleep(0)

    headers = {hdrs.CONTENT_LENGTH: str(size), hdrs.CONTENT_TYPE: "application/json; charset=utf-8"}
    return web.Response(body=body(), status=reply.status, headers=headers)
