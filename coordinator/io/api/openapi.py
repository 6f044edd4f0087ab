"""The OpenAPI document, generated from the route table, the models and the response types."""

import re
from collections.abc import Collection
from http import HTTPStatus
from typing import Any

from pydantic import BaseModel
from pydantic.json_schema import JsonSchemaMode, models_json_schema

from coordinator.eventlog.io.schemas import FeedQuery
from coordinator.io.api.derived_models import with_models
from coordinator.io.api.error_schema import Error
from coordinator.io.api.route import BASE, EVENT_STREAM, Route

REFS = "#/components/schemas/{model}"
COMMON_ERRORS = (
    HTTPStatus.UNAUTHORIZED,
    HTTPStatus.FORBIDDEN,
    HTTPStatus.UNPROCESSABLE_ENTITY,
    HTTPStatus.SERVICE_UNAVAILABLE,
)
WRITE_ERRORS = (
    HTTPStatus.MISDIRECTED_REQUEST,
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
    HTTPStatus.GATEWAY_TIMEOUT,
)

STATUS_DESCRIPTIONS = {
    HTTPStatus.OK: "Success",
    HTTPStatus.CREATED: "Created",
    HTTPStatus.ACCEPTED: "Accepted and stored; the change takes effect asynchronously",
    HTTPStatus.UNAUTHORIZED: "The bearer token is missing or invalid",
    HTTPStatus.FORBIDDEN: "The Host or Origin header is not allowed, or the token is read-only",
    HTTPStatus.NOT_FOUND: "Not found",
    HTTPStatus.CONFLICT: "Not allowed in the current state; nothing was changed",
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: "The body is too large",
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE: "The body is not application/json",
    HTTPStatus.MISDIRECTED_REQUEST: "Not the leader: retry on the leader; nothing was changed",
    HTTPStatus.UNPROCESSABLE_ENTITY: "Invalid request; the message names the field",
    HTTPStatus.SERVICE_UNAVAILABLE: "Temporarily unavailable; nothing was changed",
    HTTPStatus.GATEWAY_TIMEOUT: "The outcome is unknown: check the state before you retry",
}

API_DESCRIPTION = (
    'Inspect and operate the cluster. Errors have the body {"error": {"code", "message"}}, '
    "where the code is stable and the message is for people. Responses may gain fields, but no "
    "field is renamed. Sizes are in bytes, durations in seconds, and `at` and `..._at` in "
    "seconds since 1970. Paths address the first cluster; prefix them with /clusters/{name} for "
    "another, as in /api/v1/clusters/C2/nodes. The lab's owner needs no token on the lab's "
    "machine. Everyone else sends 'Authorization: Bearer TOKEN', unless the coordinator was "
    "started without a token."
)

BEARER_SCHEME = {
    "type": "http",
    "scheme": "bearer",
    "description": "`hvlab token` prints the full token, and `hvlab token --read-only` one that "
    "allows only GET requests.",
}

STREAM_DESCRIPTION = (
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
    paths[f"{BASE}/events"] = {"get": _stream_operation()}
    return {
        "openapi": "3.1.0",
        "info": {"title": "hvlab coordinator", "version": "1", "description": API_DESCRIPTION},
        "paths": paths,
        "security": [{"bearerToken": []}, {}],  # the empty alternative: the owner needs no token
        "components": {
            "schemas": _schemas(routes),
            "securitySchemes": {"bearerToken": BEARER_SCHEME},
        },
    }


def _operation(route: Route) -> dict[str, Any]:
    statuses = {
        *COMMON_ERRORS,
        *route.error_statuses,
        *(WRITE_ERRORS if route.method != "GET" else ()),
    }
    success = with_models(route.response_type)
    operation: dict[str, Any] = {
        "operationId": route.name,
        "summary": route.summary,
        "parameters": _path_parameters(route.path) + _query_parameters(route.query),
        "responses": {
            str(int(route.status)): _response(route.status, _schema_ref(success)),
            **{str(int(s)): _response(s, _schema_ref(Error)) for s in sorted(statuses)},
        },
    }
    if route.body is not None:
        operation["requestBody"] = {
            "required": not route.is_body_optional,
            "content": {"application/json": {"schema": _schema_ref(route.body)}},
        }
    return operation


def _stream_operation() -> dict[str, Any]:
    return {
        "operationId": "events",
        "summary": "Stream events, progress and status",
        "description": STREAM_DESCRIPTION,
        "parameters": _query_parameters(FeedQuery),
        "responses": {
            "200": {
                "description": "The event stream",
                "content": {EVENT_STREAM: {"schema": {"type": "string"}}},
            },
            **{str(int(s)): _response(s, _schema_ref(Error)) for s in COMMON_ERRORS},
        },
    }


def _response(status: int, schema: dict[str, Any]) -> dict[str, Any]:
    return {
        "description": STATUS_DESCRIPTIONS[HTTPStatus(status)],
        "content": {"application/json": {"schema": schema}},
    }


def _path_parameters(path: str) -> list[dict[str, Any]]:
    return [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
        for name in re.findall(r"{(\w+)}", path)
    ]


def _query_parameters(query: type[BaseModel] | None) -> list[dict[str, Any]]:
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


def _schema_ref(kind: Any) -> dict[str, Any]:
    if isinstance(kind, type) and issubclass(kind, BaseModel):
        return {"$ref": REFS.format(model=kind.__name__)}
    (item,) = kind.__args__
    return {"type": "array", "items": _schema_ref(item)}


def _schemas(routes: Collection[Route]) -> dict[str, Any]:
    used: dict[tuple[type[BaseModel], JsonSchemaMode], None] = {(Error, "serialization"): None}
    for route in routes:
        if route.body is not None:
            used[route.body, "validation"] = None
        kind = with_models(route.response_type)
        used[kind if isinstance(kind, type) else kind.__args__[0], "serialization"] = None
    _, schemas = models_json_schema(list(used), ref_template=REFS)
    defined: dict[str, Any] = schemas["$defs"]
    return defined
