"""Describe each public surface as lines of text, one fact a line and no prose.

`SURFACES` maps the name of a section of `interface.txt`, or of a file in `pinned/`, to the
function that produces its lines.
"""

import ast
import dataclasses
import functools
import inspect
import json
import socket
from pathlib import Path
from typing import get_args

import pytest
import typer

import agent.policies
import coordinator
import hvlab
import hvlab.plugin
from cli.commands.csv import NotAdded
from cli.docker_commands import NeedsEngine
from cli.errors import (
    CliError,
    Inconclusive,
    Interrupted,
    NoLinuxImage,
    TlsFailed,
    Unreachable,
    UsageError,
    error_json,
)
from cli.results import OperationFailed
from cli.waiting import GroupFailed, MovedElsewhere, Superseded, VmFailed
from coordinator.migration.machine import State
from lab.bench.experiment import design
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.testbed import NotAvailable
from lab.commands.program import program
from lab.commands.traces import BadTrace
from lab.common.errors import (
    LabError,
    LabExists,
    LabRunning,
    NoSuchLab,
    StartFailed,
    TopologyChanged,
    TopologyError,
    UnknownFabric,
    UnknownNode,
)
from lab.deploy.pwsh.install import NoPowerShell
from lab.deploy.shared_folder import ContainerStopped
from lab.faults.catalog import CATALOG
from lab.topology.topology import builtin_names, topology_schema
from lab.verify.checker.record import KINDS
from lab.verify.scenarios.execution import Diverged
from lab.verify.scenarios.judged.runner import InvariantViolated
from lab.verify.scenarios.live.triggers import TriggerMissed
from protocol.error_codes import OTHER_STATUSES, ErrorCode
from protocol.event_ids import EventId
from protocol.messages import RoundRecord
from protocol.migration_options import MigrationOptions
from tests.compatibility.pins import HERE, leaves
from tests.rigs.sim.faults.catalog import FAULTS
from tests.rigs.sim.faults.storage import STORAGE_FAULTS
from tests.rigs.sim.matrix.cell_runner import CellResult, Verdict
from tests.rigs.sim.matrix.cells import CELLS
from tests.rigs.sim.matrix.report import to_json
from tests.support.pwsh import PowerShell
from windows.importing.collected import Cluster as CollectedCluster
from windows.pwsh.options import NodeUnreachable
from windows.winrm.inventory import Connection, build_inventory

CLI_ERRORS = (
    CliError,
    UsageError,
    Unreachable,
    Inconclusive,
    Interrupted,
    LabError,
    TopologyError,
    UnknownFabric,
    UnknownNode,
    NoSuchLab,
    LabRunning,
    StartFailed,
    NotAvailable,
    InvariantViolated,
    TriggerMissed,
    Diverged,
    NotAdded,
    NeedsEngine,
    NoLinuxImage,
    TlsFailed,
    NoPowerShell,
    NodeUnreachable,
    VmFailed,
    GroupFailed,
    MovedElsewhere,
    LabExists,
    TopologyChanged,
    OperationFailed,
    Superseded,
    BadTrace,
    ContainerStopped,
    Unsupported,
)
LEVELS = ("info", "warning", "error", "critical")


def command_lines(command, path):
    """Yield a command with its subcommands, arguments and options, hidden ones included.

    Arguments go by position, because a user never types their names.
    """
    yield path
    arguments = [param for param in command.params if param.param_type_name == "argument"]
    for parameter in command.params:
        if parameter in arguments:
            names = [f"<argument {arguments.index(parameter) + 1}>"]
        else:
            names = [*parameter.opts, *parameter.secondary_opts]
        facts = ["is a flag" if getattr(parameter, "is_flag", False) else "takes a value"]
        facts += [] if parameter.required else ["is optional"]
        facts += ["repeats"] if parameter.multiple or parameter.nargs == -1 else []
        facts += [f"accepts {choice}" for choice in getattr(parameter.type, "choices", ())]
        variables = (
            [parameter.envvar] if isinstance(parameter.envvar, str) else parameter.envvar or ()
        )
        facts += [f"reads ${variable}" for variable in variables]
        yield from (f"{path} {name} {fact}" for name in names for fact in facts)
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from command_lines(subcommand, f"{path} {name}")


def commands():
    """Load each command the way a call does: only the modules registered for its first word."""
    everything = typer.main.get_group(program())
    yield from (line for line in command_lines(everything, "hvlab") if line.startswith("hvlab -"))
    for word in everything.commands:
        command = typer.main.get_group(program(word)).commands[word]
        yield from command_lines(command, f"hvlab {word}")


def cli_errors():
    for kind in CLI_ERRORS:
        error = kind.__new__(kind)  # the code belongs to the class, whatever its arguments
        yield f"{error_json(error)['error']['code']} exits with {kind.exit_code}"


@functools.cache
def _coordinator_literals():
    """The string literals of the coordinator's source, and the literal arguments of its calls."""
    strings, calls = set(), []
    for path in Path(coordinator.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                strings.add(node.value)
            elif isinstance(node, ast.Call):
                arguments = [*node.args, *(keyword.value for keyword in node.keywords)]
                calls.append([_literal(argument) for argument in arguments])
    return strings, calls


def _literal(node):
    match node:
        case ast.Constant(value):
            return value
        case ast.Attribute(ast.Name("EventId"), name):
            return EventId[name].value
        case ast.IfExp(body=body):
            return _literal(body)
    return None


def api_errors():
    """`tests/protocol/test_error_codes.py` shows that the source uses all that is declared."""
    for code in ErrorCode:
        yield f"{code} has status {code.status}"
    for code, status in OTHER_STATUSES.items():
        yield f"{code} has status {status}"


def event_ids():
    for arguments in _coordinator_literals()[1]:
        match arguments:
            case [int(number), level, *_] if number >= 1000 and level in LEVELS:
                yield f"{number} {level}"


def migration_states():
    """The API reports a state by its class name; a renamed class needs the name as a literal."""
    yield from (kind.__name__ for kind in get_args(State))
    names = "Queued Open Reserving Transferring Deciding Settled Reconciling Closed"
    yield from _coordinator_literals()[0].intersection(names.split())


def schema_lines(schema, path, definitions=None):
    """Yield the properties, types and enum values of a JSON schema.

    With `definitions`, references are followed, so that the names of the definitions may change.
    """
    if not isinstance(schema, dict):
        return
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        if definitions is None:
            yield f"{path} is {name}"
        else:
            yield from schema_lines(definitions[name], path, definitions)
    if "type" in schema:
        types = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        yield from (f"{path} is {type_name}" for type_name in types)
    values = [schema["const"]] if "const" in schema else schema.get("enum", ())
    yield from (f"{path} = {json.dumps(value)}" for value in values)
    parts = [(f"{path}.{name}", child) for name, child in schema.get("properties", {}).items()]
    parts += [(path, child) for key in ("anyOf", "oneOf", "allOf") for child in schema.get(key, ())]
    parts += [(f"{path}[{at}]", child) for at, child in enumerate(schema.get("prefixItems", ()))]
    parts += [(f"{path}.*", child) for child in schema.get("patternProperties", {}).values()]
    parts += [(f"{path}[]", schema.get("items")), (f"{path}.*", schema.get("additionalProperties"))]
    for inner, subschema in parts:
        yield from [inner] if subschema == {} else schema_lines(subschema, inner, definitions)


def openapi_lines(document):
    for route, methods in document["paths"].items():
        for method, operation in methods.items():
            path = f"{method.upper()} {route}"
            yield f"{path} has id {operation['operationId']}"
            for parameter in operation.get("parameters", ()):
                yield from schema_lines(
                    parameter["schema"], f"{path} {parameter['in']} {parameter['name']}"
                )
            bodies = {"body": operation.get("requestBody", {}), **operation["responses"]}
            for name, body in bodies.items():
                for media, content in body.get("content", {}).items():
                    label = f"{path} {name} {media}".removesuffix(" application/json")
                    yield from [*schema_lines(content.get("schema"), label)] or [label]
    for name, schema in document["components"]["schemas"].items():
        yield from schema_lines(schema, f"schema {name}")
        yield from (f"schema {name}.{key}" for key in schema.get("properties", ()))


def topology():
    schema = topology_schema()
    yield from schema_lines(schema, "topology", schema["$defs"])
    yield from (f"built-in {name}" for name in builtin_names())


def collected_cluster():
    schema = CollectedCluster.model_json_schema()
    yield from schema_lines(schema, "cluster", schema["$defs"])


def experiments():
    yield from (f"setting {name}" for name in design.SETTINGS)
    yield from (f"column {name}" for name in design.COLUMNS)
    for path in design.BUILTIN.rglob("*.yaml"):
        yield f"built-in {path.relative_to(design.BUILTIN).with_suffix('')}"


def record_lines():
    for kind, adapter in KINDS.items():
        schema = adapter.json_schema()
        yield from schema_lines(schema, kind, schema.get("$defs", {}))


def simulated_faults():
    """Programs see a fault under its `simulation_id`: the `fault` of `sim --matrix --json`."""
    yield from (f"sim: {CATALOG[name].simulation_id}" for name in FAULTS)
    for name in STORAGE_FAULTS:
        # In 0.1.0 the table of `sim --storage` had this label for the matrix's "orphans sleep".
        label = "kill frozen" if name == "kill-paused-node" else CATALOG[name].simulation_id
        yield f"sim --storage: {label}"
    report = to_json([CellResult(cell, Verdict.HOLDS, "", "", 0.0) for cell in CELLS])
    for cell in (*report["cells"], *report["cannot_be"]):
        duration = f", {cell['lasts_s']:g} s" if cell["lasts_s"] else ""
        yield f"sim --matrix: {cell['actor']}: {cell['fault']}{duration}"


def _run_without_lab(script):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with PowerShell(f"http://127.0.0.1:{unused.getsockname()[1]}") as ps:
            return ps(script)


def cmdlets():
    return _run_without_lab("(Get-Command -CommandType Cmdlet, Function, Alias).Name")


def powershell():
    return _run_without_lab((HERE / "powershell.ps1").read_text(encoding="utf-8"))


def inventory():
    """Playbooks depend on the values too."""
    for connection in Connection:
        data = build_inventory("HOST", {"node1": 5985}, "USER", "PASSWORD", connection, ["GROUP"])
        yield from leaves(data, connection.value)


def _parameters(function, path):
    for at, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{path}({'*' if parameter.kind is parameter.VAR_POSITIONAL else '**'})"
        elif not parameter.name.startswith("_") and parameter.name != "self":
            yield f"{path}({parameter.name})"
            if parameter.kind is not parameter.KEYWORD_ONLY:
                yield f"{path}({parameter.name}) is at position {at}"
            if parameter.default is not parameter.empty:
                yield f"{path}({parameter.name}) is optional"


def _members(value, path):
    yield path
    if inspect.isfunction(value):
        yield from _parameters(value, path)
    if not inspect.isclass(value):
        return
    if issubclass(value, Exception):
        public = [base.__name__ for base in value.__mro__[1:-2]]
        yield from (f"{path} is a {base}" for base in public)
    if inspect.isfunction(value.__init__):
        yield from _parameters(value, path)
    if dataclasses.is_dataclass(value):
        yield from (f"{path}.{field.name}" for field in dataclasses.fields(value))
    for name, member in inspect.getmembers(value):
        if not name.startswith("_") and not hasattr(Exception, name):
            yield f"{path}.{name}"
            if inspect.isfunction(member):
                yield from _parameters(member, f"{path}.{name}")
            if inspect.iscoroutinefunction(member):
                yield f"{path}.{name} is async"


def package():
    for name in hvlab.__all__:
        yield from _members(vars(hvlab)[name], name)
    yield from (f"Lab.{name}" for name in vars(hvlab.Lab()) if not name.startswith("_"))
    protocols = ("__enter__", "__exit__", "__aenter__", "__aexit__")
    yield from (f"Lab.{name}" for name in protocols if hasattr(hvlab.Lab, name))
    yield from (f"LabError.{name}" for name in vars(hvlab.LabError("text", "code")))
    yield from {"__version__"} & set(dir(hvlab))


def policies():
    for name in agent.policies.__all__:
        yield from _members(vars(agent.policies)[name], name)
    # A policy reads these two through the fields of `Seen`.
    yield from (f"Seen.last.{field.name}" for field in dataclasses.fields(RoundRecord))
    yield from (
        f"Seen.transfer_options.{field.name}" for field in dataclasses.fields(MigrationOptions)
    )
    yield f"default policy {agent.policies.DEFAULT_POLICY}"
    for name, kind in agent.policies.BUILT_IN.known.items():
        yield f"policy {name}"
        fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
        yield from (f"policy {name}:{field.name}" for field in fields if field.init)


def pytest_plugin():
    """The arguments of the plugin's marker are those of `Lab`."""
    parser = pytest.Parser(_ispytest=True)
    hvlab.plugin.pytest_addoption(parser)
    for option in parser.getgroup("hvlab").options:
        for flag in option.names():
            yield f"option {flag}"
            for choice in option.attrs().get("choices") or ():
                yield f"option {flag} accepts {choice}"
    fixture = type(pytest.fixture(lambda: None))
    for value in vars(hvlab.plugin).values():
        if isinstance(value, fixture) and not value.name.startswith("_"):
            yield f"fixture {value.name}"
    yield f"marker {hvlab.plugin.MARKER.partition('(')[0]}"


SURFACES = {
    "api-errors": api_errors,
    "cli-errors": cli_errors,
    "cmdlets": cmdlets,
    "collected-cluster": collected_cluster,
    "commands": commands,
    "event-ids": event_ids,
    "experiments": experiments,
    "inventory": inventory,
    "migration-states": migration_states,
    "package": package,
    "policies": policies,
    "powershell": powershell,
    "pytest-plugin": pytest_plugin,
    "record-lines": record_lines,
    "simulated-faults": simulated_faults,
    "topology": topology,
}
