"""`hvlab fault --list` and `strike`: faults by name, for a while, each with its proof."""

import asyncio
import random
from typing import Annotated

import rich.table
import typer

from cli.errors import BadWords
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.faults import fault
from lab.commands.labs import LabName, find_api, go_to_lab, noting, print_data
from lab.home import LabRecord

USUAL = "5s"


def listing(
    context: typer.Context,
    listed: Annotated[
        bool, typer.Option("--list", help="Say what strike can do, to whom, and where.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Hurt a lab: kill, pause, restart; cut wires; strike with a fault of the list."""
    if context.invoked_subcommand is not None:
        return
    if not listed:
        typer.echo(context.get_help())
        return
    from lab.faults.live import FAULTS
    from lab.faults.roles import ROLES

    if as_json:
        rows = {
            name: {
                "does": one.does,
                "hits": one.hits.value,
                "needs": one.needs,
                "fabrics": one.fabrics,
            }
            for name, one in FAULTS.items()
        }
        print_data({"faults": rows, "roles": ROLES})
        return
    table = rich.table.Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for heading in ("fault", "hits", "what happens", "needs", "fabrics"):
        table.add_column(heading, no_wrap=heading == "fault")
    for name, one in FAULTS.items():
        table.add_row(name, one.hits.value, one.does, one.needs, ", ".join(one.fabrics))
    console = rich.console.Console()
    console.print(table)
    console.print("\nWhom it hits is a name, or a role:")
    for role, words in ROLES.items():
        console.print(f"  {role:<9} {words}", highlight=False)


def strike(
    name: Annotated[str, typer.Argument(metavar="FAULT", help="One of hvlab fault --list.")],
    role: Annotated[
        str, typer.Argument(metavar="[WHO]", help="A node, a coordinator, or a role: owner, ...")
    ] = "random",
    lasts: Annotated[str, typer.Option("--for", metavar="TIME", help="Then it heals.")] = USUAL,
    seed: Annotated[int | None, typer.Option(help="Of the choice among several.")] = None,
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Hurt somebody for a while, prove that it took effect, heal it, and prove that, too.

    Exit code 4: nobody can say that it took effect, or that it healed. Ctrl-C heals at once.
    """
    from lab.faults.live import FAULTS
    from lab.topology.marked_yaml import did_you_mean
    from lab.topology.words import wire_span

    if name not in FAULTS:
        raise BadWords(f"there is no fault {name!r}: {did_you_mean(name, FAULTS)}")
    try:
        lasts_s = wire_span(lasts)
    except ValueError as exc:
        raise BadWords(str(exc)) from exc
    record, url = go_to_lab(lab), find_api(lab)
    proofs = run(_strike(record, url, name, role, lasts_s, random.Random(seed), as_json))
    if as_json:
        print_data({"fault": name, "lab": record.name, "for_s": lasts_s, "proofs": proofs})


async def _strike(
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
    from lab.faults.live import made
    from lab.faults.roles import victims

    note = noting(as_json)
    api = Client(url)
    hit = await victims(record, role, api, draw)
    faults = [made(record, name, victim) for victim in hit]
    async with AsyncExitStack() as hurting:
        for fault in faults:
            await hurting.enter_async_context(struck(fault))
            note(f"{name} strikes {fault.victim}, for {lasts_s:g} s.")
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
    fault.command(
        epilog=examples(
            "hvlab fault strike sleep owner --for 3s",
            "hvlab fault strike fast-clock minority --for 10s --seed 7",
            "hvlab fault strike cancel-twice",
        )
    )(strike)
