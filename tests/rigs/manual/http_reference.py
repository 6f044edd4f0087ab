"""Describes the OpenAPI document, for docs/reference/api-operations.md and api-objects.md."""

import functools
import itertools
import json
from collections.abc import Iterator, Mapping
from typing import Any

from coordinator.io.api.openapi import document
from coordinator.io.api.route import BASE
from tests.rigs.manual.markdown import code_list, prose, sentence, table
from tests.support.coordinator.api_registry import all_routes

Schema = Mapping[str, Any]

OBJECTS_PAGE = "api-objects.md"
FIELD_COLUMNS = ("type", "description")


@functools.cache
def openapi() -> Schema:
    return document(all_routes())


def schemas() -> Mapping[str, Schema]:
    by_name: Mapping[str, Schema] = openapi()["components"]["schemas"]
    return by_name


def type_of(schema: Schema) -> str:
    """Leave out the schema's bounds. Many are wider than the range that the description gives."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}]({OBJECTS_PAGE}#{name.lower()})"
    if "anyOf" in schema:
        return " or ".join(map(type_of, schema["anyOf"]))
    if "enum" in schema:
        return code_list(schema["enum"])
    if schema.get("items"):
        return f"array of {type_of(schema['items'])}"
    if isinstance(values := schema.get("additionalProperties"), Mapping):
        return f"map of {type_of(values)}"
    return str(schema.get("type", "any"))


def field_row(name: str, schema: Schema, *, is_required: bool = False) -> tuple[str, str, str]:
    notes = [sentence(prose(schema.get("description", "")))]
    if is_required:
        notes.append("Required.")
    if schema.get("default") not in (None, "", [], {}):
        notes.append(f"Default: `{json.dumps(schema['default'])}`.")
    return f"`{name}`", type_of(schema), " ".join(notes)


def content_type(message: Schema) -> str:
    (content,) = message["content"].values()
    return type_of(content["schema"])


def operation_section(request: str, operation: Schema) -> Iterator[str]:
    yield f"### `{request}`"
    yield sentence(prose(operation["summary"]))
    if "description" in operation:
        yield prose(operation["description"])
    (status, success), *errors = operation["responses"].items()
    facts = []
    if body := operation.get("requestBody"):
        facts.append(f"* **Body:** {content_type(body)}{'' if body['required'] else ', optional'}")
    facts.append(f"* **Response:** {status} with {content_type(success)}")
    facts.append(f"* **Errors:** {', '.join(status for status, _ in errors)}")
    yield "\n".join(facts)
    query = [
        field_row(each["name"], {**each["schema"], "description": each["description"]})
        for each in operation["parameters"]
        if each["in"] == "query"
    ]
    if query:
        yield table(("query parameter", *FIELD_COLUMNS), query)


def operation_blocks() -> Iterator[str]:
    paths = {path.removeprefix(BASE): methods for path, methods in openapi()["paths"].items()}
    in_order = sorted(paths, key=lambda path: path.split("/"))
    for subject, group in itertools.groupby(in_order, lambda path: path.split("/")[1]):
        yield f"## /{subject}"
        for path in group:
            for method, operation in paths[path].items():
                yield from operation_section(f"{method.upper()} {path}", operation)


def object_blocks() -> Iterator[str]:
    bodies = {
        operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].split("/")[-1]
        for methods in openapi()["paths"].values()
        for operation in methods.values()
        if "requestBody" in operation
    }
    for name, schema in schemas().items():
        yield f"## {name}"
        if "description" in schema:
            yield prose(schema["description"])
        if not schema.get("properties"):
            yield f"Type: {type_of(schema)}."
            continue
        is_sent = name in bodies or name.endswith("Body")
        required = schema.get("required", ()) if is_sent else ()
        rows = (
            field_row(field, definition, is_required=field in required)
            for field, definition in schema["properties"].items()
        )
        yield table(("field", *FIELD_COLUMNS), rows)
