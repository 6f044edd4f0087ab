"""`hvlab fault --list`, `inject` and `clock`: named faults, injected for a time and verified."""

import asyncio
import random
from collections.abc import Collection
from typing import Annotated, Any

import rich.table
import typer

from cli.errors import UsageError
from cli.io.runner import run
from cli.io.terminal import Terminal
from cli.session import Json, examples
from lab.commands.faults import fault
from lab.commands.labs import LabName, as_in_lab, enter_lab, find_api, print_json, progress_printer
from lab.faults.catalog import CATALOG, FaultType, find
from lab.home import LabRecord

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
    from lab.faults.live import TIMED_FAULTS
    from lab.faults.roles import ROLES

    rows: dict[str, dict[str, Any]] = {}
    table = _table("fault", "target", "effect", "needs", "fabrics")
    for name, live in TIMED_FAULTS.items():
        entry = CATALOG[name]
        fabrics = (*(["simulated"] if entry.is_simulated else []), "loopback", "netns")
        rows[entry.alias or name] = {  # programs rely on the older names as keys
            "name": name,
            "does": entry.summary,
            "hits": live.target_kind.value,
            "needs": live.needs,
            "fabrics": fabrics,
        }
        summary = entry.summary + (f" Alias: {entry.alias}." if entry.alias else "")
        table.add_row(name, live.target_kind.value, summary, live.needs, ", ".join(fabrics))
    if as_json:
        print_json({"faults": rows, "roles": ROLES})
        return
    others = _table("fault", "effect", "use")
    for name, entry in CATALOG.items():
        if name not in TIMED_FAULTS:
            others.add_row(name, entry.summary, _other_use(entry))
    console = Terminal()
    console.print("Faults for hvlab fault inject and hvlab fault arm:", table)
    console.print("\nOther faults:", others)
    console.print("\nA target is a name or one of these roles:")
    for role, description in ROLES.items():
        console.print(f"  {role:<9} {description}")


def _table(*headings: str) -> rich.table.Table:
    table = rich.table.Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for heading in headings:
        table.add_column(heading, no_wrap=heading == "fault")
    return table


def _other_use(entry: FaultType) -> str:
    """Return where to use a fault that `inject` does not support."""
    from lab.faults.live import LIVE_FAULTS

    if entry.name in LIVE_FAULTS:
        return "hvlab fault arm"
    return f"'{entry.script}' in a scenario script" if entry.script else "hvlab sim --matrix"


def inject(
    name: Annotated[
        str, typer.Argument(metavar="FAULT", help="Name of the fault (see hvlab fault --list).")
    ],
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
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Inject a fault for a while, heal it, and verify both steps. Alias: strike.

    Ctrl-C heals it at once. Exits with 4 if the effect or the healing could not be verified.
    """
    from lab.faults.live import TIMED_FAULTS
    from lab.topology.values import parse_delay

    standard_name = live_fault_name(name, TIMED_FAULTS, "inject")
    try:
        duration_s = parse_delay(lasts)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    record, url = enter_lab(lab), find_api(lab)
    role = as_in_lab(record, role)
    proofs = run(
        _inject(record, url, standard_name, role, duration_s, random.Random(seed), as_json)
    )
    if as_json:
        print_json({"fault": name, "lab": record.name, "for_s": duration_s, "proofs": proofs})


def live_fault_name(name: str, supported: Collection[str], command: str) -> str:
    """Resolve a name or alias. Raises UsageError unless the subcommand supports the fault."""
    from lab.topology.marked_yaml import did_you_mean

    fault = find(name)
    if fault is None:
        raise UsageError(f"unknown fault {name!r}: {did_you_mean(name, supported)}")
    if fault.name not in supported:
        raise UsageError(f"fault {command} does not support {name!r}: use {_other_use(fault)}")
    return fault.name


async def _inject(
    record: LabRecord,
    url: str,
    name: str,
    role: str,
    duration_s: float,
    rng: random.Random,
    as_json: bool,
) -> dict[str, str]:
    """Inject the fault, wait, and heal it. Return the evidence of its effect for each target."""
    from contextlib import AsyncExitStack

    from cli.io.client import Client
    from lab.faults.interface import injected
    from lab.faults.live import TIMED_FAULTS, create_fault
    from lab.faults.roles import resolve_targets

    note = progress_printer(as_json)
    api = Client(url)
    targets = await resolve_targets(record, TIMED_FAULTS[name].role or role, api, rng)
    faults = [create_fault(record, name, victim) for victim in targets]
    async with AsyncExitStack() as stack:
        for fault in faults:
            await stack.enter_async_context(injected(fault))
            note(f"Injected {name} into {fault.victim} for {duration_s:g} s.")
        await asyncio.sleep(duration_s)
        proofs = {fault.victim: await fault.verify() for fault in faults}
    for victim, proof in proofs.items():
        note(f"{victim}: {proof}; healed.")
    return proofs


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
    from lab.deploy.clock_control import set_rate

    record = enter_lab(name)
    node = as_in_lab(record, node)
    before = set_rate(record, node, rate)
    if as_json:
        data = {"fault": "clock", "target": node, "lab": record.name}
        print_json({**data, "rate": rate, "before": before})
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
    fault.command("strike", epilog=epilog, hidden=True)(inject)
