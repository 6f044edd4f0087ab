"""`hvlab fault --list` and `inject`: faults by name, for a while, each with its proof."""

import asyncio
import random
from typing import Annotated, Any

import rich.table
import typer

from cli.errors import BadWords
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.faults import fault
from lab.commands.labs import LabName, find_api, go_to_lab, noting, print_data
from lab.faults.catalog import CATALOG, FaultType, find
from lab.home import LabRecord

USUAL = "5s"


def listing(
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
    table = _table("fault", "hits", "what happens", "needs", "fabrics")
    for name, live in LIVE_FAULTS.items():
        entry = CATALOG[name]
        fabrics = (*(["simulated"] if entry.is_simulated else []), "loopback", "netns")
        rows[entry.alias or name] = {  # programs rely on the older names as keys
            "name": name,
            "does": entry.summary,
            "hits": live.hits.value,
            "needs": live.needs,
            "fabrics": fabrics,
        }
        summary = entry.summary + (f" Alias: {entry.alias}." if entry.alias else "")
        table.add_row(name, live.hits.value, summary, live.needs, ", ".join(fabrics))
    if as_json:
        print_data({"faults": rows, "roles": ROLES})
        return
    others = _table("fault", "what happens", "use")
    for name, entry in CATALOG.items():
        if name not in LIVE_FAULTS:
            others.add_row(name, entry.summary, _other_use(entry))
    console = rich.console.Console()
    console.print("Faults for hvlab fault inject:", table)
    console.print("\nOther faults:", others)
    console.print("\nWhom it hits is a name, or a role:")
    for role, words in ROLES.items():
        console.print(f"  {role:<9} {words}", highlight=False)


def _table(*headings: str) -> rich.table.Table:
    table = rich.table.Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for heading in headings:
        table.add_column(heading, no_wrap=heading == "fault")
    return table


def _other_use(entry: FaultType) -> str:
    """Say where a fault that `inject` lacks is available."""
    return f"'{entry.script}' in a scenario script" if entry.script else "hvlab sim --matrix"


def inject(
    name: Annotated[str, typer.Argument(metavar="FAULT", help="One of hvlab fault --list.")],
    role: Annotated[
        str, typer.Argument(metavar="[WHO]", help="A node, a coordinator, or a role: owner, ...")
    ] = "random",
    lasts: Annotated[str, typer.Option("--for", metavar="TIME", help="Then it heals.")] = USUAL,
    seed: Annotated[int | None, typer.Option(help="Of the choice among several.")] = None,
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Inject a fault for a while, then heal it, and verify both. Alias: strike.

    Exit code 4: nobody can say that it took effect, or that it healed. Ctrl-C heals at once.
    """
    from lab.topology.words import wire_span

    standard_name = _live_fault_name(name)
    try:
        lasts_s = wire_span(lasts)
    except ValueError as exc:
        raise BadWords(str(exc)) from exc
    record, url = go_to_lab(lab), find_api(lab)
    proofs = run(_inject(record, url, standard_name, role, lasts_s, random.Random(seed), as_json))
    if as_json:
        print_data({"fault": name, "lab": record.name, "for_s": lasts_s, "proofs": proofs})


def _live_fault_name(name: str) -> str:
    """Resolve a name or alias. Raises BadWords unless the fault has a live backend."""
    from lab.faults.live import LIVE_FAULTS
    from lab.topology.marked_yaml import did_you_mean

    found = find(name)
    if found is None:
        raise BadWords(f"there is no fault {name!r}: {did_you_mean(name, LIVE_FAULTS)}")
    if found.name not in LIVE_FAULTS:
        raise BadWords(f"fault inject does not support {name!r}: use {_other_use(found)}")
    return found.name


async def _inject(
    record: LabRecord,
    url: str,
    name: str,
    role: str,
    lasts_s: float,
    draw: random.Random,
    as_json: bool,
) -> dict[str, str]:
    """What proves it, by victim."""
    from contextlib import AsyncExitStack

    from cli.io.client import Client
    from lab.faults.interface import struck
    from lab.faults.live import LIVE_FAULTS, made
    from lab.faults.roles import victims

    note = noting(as_json)
    api = Client(url)
    hit = await victims(record, LIVE_FAULTS[name].role or role, api, draw)
    faults = [made(record, name, victim) for victim in hit]
    async with AsyncExitStack() as hurting:
        for fault in faults:
            await hurting.enter_async_context(struck(fault))
            note(f"Injected {name} into {fault.victim} for {lasts_s:g} s.")
        await asyncio.sleep(lasts_s)
        proofs = {fault.victim: await fault.verify() for fault in faults}
    for victim, proof in proofs.items():
        note(f"{victim}: {proof}; it has healed.")
    return proofs


def clock(
    node: Annotated[str, typer.Argument(metavar="NODE")],
    rate: Annotated[float, typer.Option(help="From 0.99 to 1.01; 1 is this machine's own.")],
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Let the clock of a node run fast or slow from now on; it never jumps. Its topology must give
    it a clock of its own.
    """
    from lab.faults.clock_control import turn

    record = go_to_lab(name)
    before = turn(record, node, rate)
    if as_json:
        data = {"fault": "clock", "target": node, "lab": record.name}
        print_data({**data, "rate": rate, "before": before})
    else:
        typer.echo(f"The clock of {node} runs at {rate:g} of this machine's; before: {before:g}.")


def add_to(_app: typer.Typer) -> None:
    """Into the group `hvlab fault`, which is there already."""
    fault.callback(invoke_without_command=True)(listing)
    fault.command(epilog=examples("hvlab fault clock node2 --rate 0.99"))(clock)
    epilog = examples(
        "hvlab fault inject pause-agent owner --for 3s",
        "hvlab fault inject fast-clock minority --for 10s --seed 7",
        "hvlab fault inject cancel-twice",
    )
    fault.command("inject", epilog=epilog)(inject)
    fault.command("strike", epilog=epilog, hidden=True)(inject)
