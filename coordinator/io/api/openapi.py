"""The OpenAPI document, generated from the route table and the models."""

import re
from collections.abc import Collection
from http import HTTPStatus
from typing import Any

from pydantic import BaseModel
from pydantic.json_schema import JsonSchemaMode, models_json_schema

from coordinator.io.api.route import BASE, EVENT_STREAM, Route
from coordinator.io.api.schemas.requests import FeedQuery
from coordinator.io.api.schemas.responses import Error

REFS = "#/components/schemas/{model}"
ALWAYS_POSSIBLE = (
    HTTPStatus.FORBIDDEN,
    HTTPStatus.UNPROCESSABLE_ENTITY,
    HTTPStatus.SERVICE_UNAVAILABLE,
)
CHANGES = (
    HTTPStatus.MISDIRECTED_REQUEST,
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
    HTTPStatus.GATEWAY_TIMEOUT,
)

MEANINGS = {
    HTTPStatus.OK: "Success",
    HTTPStatus.CREATED: "Created",
    HTTPStatus.ACCEPTED: "Accepted and stored; the change takes effect asynchronously",
    HTTPStatus.FORBIDDEN: "The Host or Origin header is not allowed",
    HTTPStatus.NOT_FOUND: "Not found",
    HTTPStatus.CONFLICT: "Not allowed in the current state; nothing was changed",
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: "The body is too large",
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE: "The body is not application/json",
    HTTPStatus.MISDIRECTED_REQUEST: "Not the leader: retry on the leader; nothing was changed",
    HTTPStatus.UNPROCESSABLE_ENTITY: "Invalid request; the message names the field",
    HTTPStatus.SERVICE_UNAVAILABLE: "Temporarily unavailable; nothing was changed",
    HTTPStatus.GATEWAY_TIMEOUT: "The outcome is unknown: check the state before you retry",
}

ABOUT = (
    'Inspect and operate the cluster. Errors have the body {"error": {"code", "message"}}, '
    "where the code is stable and the message is for people. Responses may gain fields, but no "
    "field is renamed. Sizes are in bytes, durations in seconds, and `at` and `..._at` in "
    "seconds since 1970. Paths address the first cluster; prefix them with /clusters/{name} for "
    "another, as in /api/v1/clusters/C2/nodes."
)

FEED = (
    "Server-sent events: `event` (an event log entry, with its index as the id), `progress` (an "
    "attempt with its live state, at most 10 per second), `state` (the status, when it changes) "
    "and `gap` (the stream ends; reconnect with the given `after`). Last-Event-ID or `after` "
    "resumes from any earlier event without loss. Slow readers get only the latest progress and "
    "status."
)


def document(routes: Collection[Route]) -> dict[str, Any]:
    """Build the OpenAPI 3.1 document."""
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        paths.setdefault(BASE + route.path, {})[route.method.lower()] = _operation(route)
    paths[f"{BASE}/events"] = {"get": _feed()}
    return {
        "openapi": "3.1.0",
        "info": {"title": "hvlab coordinator", "version": "1", "description": ABOUT},
        "paths": paths,
        "components": {"schemas": _schemas(routes)},
    }


def _operation(route: Route) -> dict[str, Any]:
    statuses = {*ALWAYS_POSSIBLE, *route.refusals, *(CHANGES if route.method != "GET" else ())}
    described: dict[str, Any] = {
        "operationId": route.name,
        "summary": route.summary,
        "parameters": _in_path(route.path) + _in_query(route.query),
        "responses": {
            str(int(route.status)): _answer(route.status, _schema_of(route.answers)),
            **{str(int(s)): _answer(s, _schema_of(Error)) for s in sorted(statuses)},
        },
    }
    if route.body is not None:
        described["requestBody"] = {
            "required": not route.body_may_be_left_out,
            "content": {"application/json": {"schema": _schema_of(route.body)}},
        }
    return described


def _feed() -> dict[str, Any]:
    return {
        "operationId": "events",
        "summary": "Stream events, progress and status",
        "description": FEED,
        "parameters": _in_query(FeedQuery),
        "responses": {
            "200": {
                "description": "The event stream",
                "content": {EVENT_STREAM: {"schema": {"type": "string"}}},
            },
            **{str(int(s)): _answer(s, _schema_of(Error)) for s in ALWAYS_POSSIBLE},
        },
    }


def _answer(status: int, schema: dict[str, Any]) -> dict[str, Any]:
    return {
        "description": MEANINGS[HTTPStatus(status)],
        "content": {"application/json": {"schema": schema}},
    }


def _in_path(path: str) -> list[dict[str, Any]]:
    return [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
        for name in re.findall(r"{(\w+)}", path)
    ]


def _in_query(query: type[BaseModel] | None) -> list[dict[str, Any]]:
    if query is None:
        return []
    return [
        {
            "name": name,
            "in": "query",
            "required": False,
            "description": schema.pop("description", ""),
            "schema": schema,
        }
        for name, schema in query.model_json_schema()["properties"].items()
    ]


def _schema_of(kind: Any) -> dict[str, Any]:
    if isinstance(kind, type) and issubclass(kind, BaseModel):
        return {"$ref": REFS.format(model=kind.__name__)}
    (item,) = kind.__args__
    return {"type": "array", "items": _schema_of(item)}


def _schemas(routes: Collection[Route]) -> dict[str, Any]:
    used: dict[tuple[type[BaseModel], JsonSchemaMode], None] = {(Error, "serialization"): None}
    for route in routes:
        if route.body is not None:
            used[route.body, "validation"] = None
        kind = route.answers
        used[kind if isinstance(kind, type) else kind.__args__[0], "serialization"] = None
    _, schemas = models_json_schema(list(used), ref_template=REFS)
    defined: dict[str, Any] = schemas["$defs"]
    return defined
