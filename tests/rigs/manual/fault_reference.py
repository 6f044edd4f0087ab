"""Describes each live fault with its options, for docs/reference/fault-catalogue.md."""

import inspect
import json
from collections.abc import Iterator, Mapping
from typing import Any

import typer
from typer.testing import CliRunner

from lab.commands.fault_options import TIMING_OPTIONS
from lab.commands.program import program
from lab.faults.catalog import CATALOG
from lab.faults.live import LIVE_FAULTS, LiveFault, TargetKind
from lab.faults.network import Partition
from lab.faults.operations import OperationFault
from lab.faults.options import FIELDS
from protocol.units import format_rate
from tests.rigs.manual import command_reference
from tests.rigs.manual.markdown import code_list, prose, table

Options = Mapping[str, command_reference.Parameter]


def options_of_add() -> Options:
    """Return the options of `hvlab fault add`, by their names without dashes."""
    root: Any = typer.main.get_command(program())
    parameters = root.commands["fault"].commands["add"].params
    return {parameter.opts[0].removeprefix("--"): parameter for parameter in parameters}


def defaults_of(fault: LiveFault) -> dict[str, object]:
    """Return the default of each option that the fault takes."""
    parameters = inspect.signature(fault.make).parameters
    defaults = {
        option: parameters[field].default
        for option, (field, _) in FIELDS.items()
        if field in parameters
    }
    if fault.kind is Partition:  # it inherits the field, and refuses it
        del defaults["peer"]
    if fault.target_kind is not TargetKind.PROGRAM or defaults.get("agent-only"):
        defaults.pop("agent-only", None)  # it would change nothing
    return defaults


def format_default(option: str, value: Any) -> str:
    if not value:
        return ""
    field, _ = FIELDS[option]
    if field == "fraction":
        return f"{value:.0%}"
    if field.endswith("bytes_per_s"):
        return format_rate(value)
    if field.endswith("_s"):
        return f"{value:g} s" if value >= 1 else f"{value * 1000:g} ms"
    return f"`{value}`"


def target_of(fault: LiveFault) -> str:
    if fault.target_kind is not TargetKind.ALL:
        kind: str = fault.target_kind.value
        return kind if fault.needs_target else f"{kind}; without one, all nodes"
    if issubclass(fault.kind, OperationFault):
        return "see [Faults at a call or a step](faults.md#faults-at-a-call-or-a-step)"
    return "none"


def section(row: Mapping[str, Any], options: Options) -> Iterator[str]:
    """Yield the blocks for one row of `hvlab fault --list --json`."""
    name = row["name"]
    fault = LIVE_FAULTS[name]
    facts = {
        "Target": target_of(fault),
        "Needs": row["needs"],
        "Fabrics": code_list(row["fabrics"]),
        "In a scenario": CATALOG[name].script and f"`{CATALOG[name].script}`",
    }
    yield f"### {name}"
    yield prose(row["does"])
    yield "\n".join(f"* **{title}:** {text}" for title, text in facts.items() if text)
    rows = [
        (f"`--{option}`", format_default(option, default), prose(options[option].help))
        for option, default in defaults_of(fault).items()
    ]
    if rows:
        yield table(("option", "default", "description"), rows)


def blocks() -> Iterator[str]:
    printed = CliRunner().invoke(program(), ["fault", "--list", "--json"], catch_exceptions=False)
    listing = json.loads(printed.stdout)
    options = options_of_add()
    yield "## Roles"
    yield "A role can stand wherever a fault takes a host."
    yield table(("role", "selects"), ((f"`{r}`", text) for r, text in listing["roles"].items()))
    yield "## Timing options"
    yield "These say when a fault begins and ends."
    timing = (command_reference.row(options[option]) for option in TIMING_OPTIONS)
    yield table(("option", "description"), timing)
    yield "## Faults"
    overview = ((f"[{name}](#{name})", prose(CATALOG[name].summary)) for name in LIVE_FAULTS)
    yield table(("fault", "effect"), overview)
    for row in listing["faults"].values():
        yield from section(row, options)
