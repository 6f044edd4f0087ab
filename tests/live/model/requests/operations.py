"""Builds a request for any write operation of the OpenAPI document."""

import json
import string
from dataclasses import dataclass, field
from urllib.parse import quote, urlencode

from cli.io.client import Client
from cli.paths import path
from coordinator.io.api import openapi
from coordinator.io.api.route import BASE
from tests.live.model.requests.objects import checkpoints_of, names, rows_or_none
from tests.live.model.requests.values import OF_LINUX_GUESTS, Values, value_of
from tests.support.coordinator.api_registry import all_routes

OPTIONAL_FIELDS_MAX = 3
"""A request with more would nearly always be refused."""


@dataclass(frozen=True)
class Operation:
    name: str
    method: str
    template: str
    query: dict = field(default_factory=dict)
    body: dict | None = None


@dataclass(frozen=True)
class Request:
    operation: Operation
    parameters: dict
    query: dict
    body: dict | None

    @property
    def path(self) -> str:
        quoted = {name: quote(str(value), safe="") for name, value in self.parameters.items()}
        query = {name: str(v).lower() if type(v) is bool else v for name, v in self.query.items()}
        return f"{self.operation.template.format(**quoted)}?{urlencode(query)}".removesuffix("?")

    def __str__(self) -> str:
        return f"{self.operation.name} {self.path} {json.dumps(self.body, ensure_ascii=False)}"

    async def send(self, api: Client) -> object:
        if self.operation.method == "delete":
            return await api.delete(self.path)
        return await getattr(api, self.operation.method)(self.path, self.body)


def write_operations() -> dict[str, Operation]:
    document = openapi.document(all_routes())

    def resolved(schema: object) -> object:
        if isinstance(schema, list):
            return [resolved(each) for each in schema]
        if not isinstance(schema, dict):
            return schema
        if "$ref" in schema:
            return resolved(document["components"]["schemas"][schema["$ref"].split("/")[-1]])
        return {key: resolved(value) for key, value in schema.items()}

    operations = {}
    for template, methods in document["paths"].items():
        for method, entry in methods.items():
            if method == "get":
                continue
            in_query = [each for each in entry.get("parameters", ()) if each["in"] == "query"]
            query = {
                "properties": {each["name"]: resolved(each["schema"]) for each in in_query},
                "required": [each["name"] for each in in_query if each.get("required")],
            }
            content = entry.get("requestBody", {}).get("content")
            body = content and resolved(content["application/json"]["schema"])
            name = entry["operationId"]
            operations[name] = Operation(name, method, template.removeprefix(BASE), query, body)
    return operations


async def draw_request(api: Client, values: Values, operation: Operation, **given) -> Request:
    """`given` has fields of the body, which is then not drawn."""
    parameters = {}
    for _, name, _, _ in string.Formatter().parse(operation.template):
        if name:
            parameters[name] = await _parameter(api, values, operation, name, parameters)
    query = _object(values, operation.name, operation.query, least=0)
    if given or operation.body is None:
        return Request(operation, parameters, query, given or None)
    if operation.name == "setProperties":
        return Request(operation, parameters, query, await _properties(api, values))
    least = int(operation.method != "post")
    body = _object(values, operation.name, operation.body, least)
    return Request(operation, parameters, query, body)


def _object(values: Values, operation: str, schema: dict, least: int) -> dict:
    properties = schema["properties"]
    required = schema.get("required", [])
    optional = sorted(properties.keys() - {*required, *OF_LINUX_GUESTS})
    count = min(values.random.randint(least, OPTIONAL_FIELDS_MAX), len(optional))
    chosen = [*required, *values.random.sample(optional, count)]
    return {name: value_of(values, operation, name, properties[name]) for name in chosen}


async def _properties(api: Client, values: Values) -> dict:
    rows = [row for row in await api.get("/cluster/properties") if row["writable"]]
    row = values.one_of(rows)
    if isinstance(row["value"], str):
        return {row["name"]: values.one_of((row["default"] or "other", "off", "other"))}
    choices = (row["default"], row["value"] + 1, row["value"] * 2, 0, 1)
    return {row["name"]: values.one_of(choices)}


async def _parameter(
    api: Client, values: Values, operation: Operation, name: str, earlier: dict
) -> object:
    now = values.now
    vm = now.vm(earlier.get("vm", ""))
    match name:
        case "vm" | "network" | "volume" | "group":
            return values.spelled(getattr(now, f"{name}s"))
        case "node":
            return values.node()
        case "disk":
            return values.one_of([disk["name"] or disk["id"] for disk in now.disks])
        case "resource":
            return values.spelled([each for group in now.groups for each in group["resources"]])
        case "rule":
            is_set = operation.template.startswith("/group-sets")
            return values.spelled(now.group_sets if is_set else now.affinity_rules)
        case "switch":
            at = path("nodes", earlier["node"], "switches")
            return values.spelled(await rows_or_none(api, at))
        case "adapter":
            return values.one_of([1, 2, *names(vm.get("adapters", []), "number")])
        case "slot":
            return values.one_of(names(vm.get("drives", []), "slot"))
        case "number":
            return values.one_of([0, 1, *names(vm.get("disks", []), "number")])
        case "checkpoint":
            rows = await checkpoints_of(api, earlier["vm"])
            return values.one_of(names(rows, "id") + names(rows))
        case "attempt":
            return max(names(now.attempts, "attempt"), default=1)
        case "validation":
            return max(names(now.validations, "validation"), default=1)
        case "job":
            return values.one_of(names(now.jobs, "id"))
    raise AssertionError(f"add the parameter {name} of {operation.name} here")
