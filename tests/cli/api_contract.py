"""Checks a canned answer against the route table and the response models of the real API."""

import functools
import json
import re
from http import HTTPStatus
from types import SimpleNamespace
from typing import Any

from pydantic import TypeAdapter, ValidationError

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.derived_models import with_models
from coordinator.io.api.error_schema import Error
from coordinator.io.api.registry import Handlers, routes
from coordinator.io.api.route import Route
from protocol.names import Timing

_adapter = functools.cache(TypeAdapter)


@functools.cache
def _routes() -> list[tuple[re.Pattern[str], Route]]:
    """Return each route with its pattern, those with the fewest path parameters first."""
    unused: Any = SimpleNamespace(snapshot=None)  # no handler is called
    table = routes(Handlers(unused, EventStream(unused, unused), Timing()))
    return [
        (
            re.compile(f"{route.method} (/clusters/[^/]+)?{re.sub('{.*?}', '[^/]+', route.path)}"),
            route,
        )
        for route in sorted(table, key=lambda candidate: candidate.path.count("{"))
    ]


def find_route(request: str) -> Route | None:
    return next((route for pattern, route in _routes() if pattern.fullmatch(request)), None)


def violations(request: str, status: int, body: Any) -> list[str]:
    """Return why the real API could not answer `request`, such as "GET /vms", like this.

    The body may omit fields, so that a test names only those that matter to it.
    """
    route = find_route(request)
    if route is None:
        return ["no such route"]
    is_error = status >= HTTPStatus.BAD_REQUEST
    problems = [] if is_error or status == route.status else [f"the status is {route.status:d}"]
    model = _adapter(Error if is_error else with_models(route.response_type))
    try:
        model.validate_json(json.dumps(body), strict=True, extra="forbid")
    except ValidationError as exc:
        problems += [
            f"{'.'.join(map(str, problem['loc']))} = {problem['input']!r:.60}: {problem['msg']}"
            for problem in exc.errors()
            if problem["type"] != "missing"
        ]
    return problems
