"""`hvlab fault --list`, `inject` and `clock`: named faults, injected for a time and verified."""

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated, Any

import rich.table
import typer

from cli.errors import UsageError
from cli.io.runner import run
from cli.io.terminal import Terminal
from cli.session import Json, examples
from lab.commands.fault_adding import HEALED, choose_fault, wait_for_recovery
from lab.commands.fault_options import EFFECT_OPTIONS, FaultName, with_options
from lab.commands.faults import fault
from lab.commands.labs import LabName, as_in_lab, find_api, print_json, progress_printer, reach_lab
from lab.faults.catalog import CATALOG, FaultType
from lab.process.home import LabRecord

if TYPE_CHECKING:
    from lab.faults.armed import ArmedFault

DEFAULT_DURATION = "5s"


def list_faults(
    context: typer.Context,
    listed: Annotated[
        bool, typer.Option("--list", help="List the faults and where each can be injected.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Inject faults: kill, pause or restart a process; cut or slow a network."""
    if context.invoked_subcommand is not None:
        return
    if not listed:
        typer.echo(context.get_help())
        return
    from lab.faults.live import LIVE_FAULTS
    from lab.faults.roles import ROLES

    rows: dict[str, dict[str, Any]] = {}
    table = _table("fault", "target", "effect", "needs", "fabrics")
    for name, live in LIVE_FAULTS.items():
        entry = CATALOG[name]
        fabrics = (*(["simulated"] if entry.is_simulated else []), "loopback", "netns")
        fabrics += ("compose",) if live.works_in_compose else ()
        rows[name] = {
            "name": name,
            "does": entry.summary,
            "hits": live.target_kind.value,
            "needs": live.needs,
            "fabrics": fabrics,
        }
        table.add_row(name, live.target_kind.value, entry.summary, live.needs, ", ".join(fabrics))
    if as_json:
        print_json({"faults": rows, "roles": ROLES})
        return
    others = _table("fault", "effect", "use")
    for name, entry in CATALOG.items():
        if name not in LIVE_FAULTS:
            others.add_row(name, entry.summary, _other_use(entry))
    console = Terminal()
    console.print("Faults for hvlab fault add, inject and arm:", table)
    console.print("\nOther faults:", others)
    console.print("\nA target is a name or one of these roles:")
    for role, description in ROLES.items():
        console.print(f"  {role:<13} {description}")


def _table(*headings: str) -> rich.table.Table:
    table = rich.table.Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for heading in headings:
        table.add_column(heading, no_wrap=heading == "fault")
    return table


def _other_use(entry: FaultType) -> str:
    """Return where to use a fault that is not one of `LIVE_FAULTS`."""
    if entry.name == "clock":
        return "hvlab fault clock"
    return f"'{entry.script}' in a scenario script" if entry.script else "only in hvlab's own tests"


@with_options(EFFECT_OPTIONS)
def inject(
    name: FaultName,
    role: Annotated[
        str,
        typer.Argument(
            metavar="[TARGET]",
            help="A node, a coordinator, or a role such as owner (see hvlab fault --list).",
        ),
    ] = "random",
    lasts: Annotated[
        str, typer.Option("--for", metavar="TIME", help="How long the fault lasts, at most 10s.")
    ] = DEFAULT_DURATION,
    seed: Annotated[
        int | None, typer.Option(help="Seed for choosing among matching targets. Default: random.")
    ] = None,
    *,
    options: Mapping[str, Any],
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Inject a fault for a while, heal it, and verify both steps.

    Ctrl-C heals it at once. Exits with 4 if the effect or the healing could not be verified.
    """
    from lab.faults.live import LIVE_FAULTS  # deferred: slow to import
    from lab.faults.operations import OperationFault
    from lab.topology.values import parse_delay

    row = LIVE_FAULTS[live_fault_name(name, "inject")]
    try:
        duration_s = parse_delay(lasts)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    if role == "random" and (not row.takes_roles or issubclass(row.kind, OperationFault)):
        role = ""
    chosen, record = prepare_fault("inject", name, role, options, lab, seed)
    note = progress_printer(as_json)

    async def hold() -> None:
        async with chosen.held():
            into = f" into {', '.join(chosen.victims)}" if chosen.victims else ""
            note(f"Injected {chosen.name}{into} for {duration_s:g} s.")
            await asyncio.sleep(duration_s)
            await chosen.verify()

    run(hold())
    run(wait_for_recovery(record, HEALED))
    proofs = chosen.evidence
    for victim, proof in proofs.items():
        note(f"{victim or chosen.name}: {proof}; healed.")
    if as_json:
        print_json({"fault": name, "lab": record.name, "for_s": duration_s, "proofs": proofs})


def live_fault_name(name: str, command: str) -> str:
    """Return the name. Raises UsageError unless a running lab can have the fault."""
    from lab.faults.live import LIVE_FAULTS  # deferred: slow to import
    from lab.topology.marked_yaml import did_you_mean

    fault = CATALOG.get(name)
    if fault is None:
        raise UsageError(f"unknown fault {name!r}: {did_you_mean(name, LIVE_FAULTS)}")
    if fault.name not in LIVE_FAULTS:
        raise UsageError(f"fault {command} does not support {name!r}: use {_other_use(fault)}")
    return fault.name


def prepare_fault(
    command: str,
    name: str,
    target: str,
    options: Mapping[str, Any],
    lab: str | None,
    seed: int | None = None,
) -> tuple["ArmedFault", LabRecord]:
    """Return the fault that a command line describes, and its lab. Nothing is applied yet."""
    from lab.faults.options import parse_options, parse_trigger  # deferred: slow to import

    name = live_fault_name(name, command)
    parse_trigger(options)
    parse_options(options)  # a mistake is reported even if no lab runs
    record = reach_lab(lab)
    if not record.is_running() or not record.api:
        find_api(lab)  # raises an error with the remedy
    return choose_fault(record, name, target, options, seed), record


def clock(
    node: Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")],
    rate: Annotated[
        float, typer.Option(help="Clock rate relative to this machine's clock, from 0.99 to 1.01.")
    ],
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Make a node's clock run fast or slow from now on, without a jump.

    The node must have a clock key in the topology.
    """
    from lab.faults.active import ActiveFaults  # deferred: slow to import
    from lab.faults.clocks import SkewClock

    record = reach_lab(name)
    node = as_in_lab(record, node)
    chosen = SkewClock(record, node, rate=rate)
    fault_id = run(ActiveFaults(record).inject("clock", node, [chosen], {"rate": f"{rate:g}"}))
    before = chosen.previous_rate
    if as_json:
        data = {"fault": "clock", "target": node, "lab": record.name}
        print_json({**data, "rate": rate, "before": before, "id": fault_id})
    else:
        typer.echo(
            f"The clock of {node} now runs at {rate:g} times this machine's (was {before:g})."
        )


def add_to(_app: typer.Typer) -> None:
    """Register these commands in the existing `hvlab fault` group."""
    fault.callback(invoke_without_command=True)(list_faults)
    fault.command(epilog=examples("hvlab fault clock node2 --rate 0.99"))(clock)
    epilog = examples(
        "hvlab fault inject pause-agent owner --for 1s",
        "hvlab fault inject fast-clock minority --for 2s --seed 7",
        "hvlab fault inject cancel-twice",
    )
    fault.command("inject", epilog=epilog)(inject)
