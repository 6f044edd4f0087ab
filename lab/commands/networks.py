"""`hvlab network probe`: measure a lab's links and compare them with their configuration."""

from typing import TYPE_CHECKING, Annotated

import rich.console
import typer

from cli.commands.networks import network as group
from cli.errors import DONE, FAILED, INCONCLUSIVE
from cli.render.tables import table
from cli.session import Json, examples
from lab.commands.labs import LabName, go_to_lab, noting, print_data
from protocol.units import plural

if TYPE_CHECKING:
    from lab.wires.probe import Row

OnNetwork = Annotated[
    str | None,
    typer.Option(
        "--network",
        help="Measure all paths on this network. Default: only paths with a configured rate, "
        "delay or loss.",
    ),
]
OfClass = Annotated[
    str | None,
    typer.Option(
        "--class",
        help="Traffic class to measure as. Default: migration. Not available on the netns fabric.",
    ),
]


def probe(
    network: OnNetwork = None, kind: OfClass = None, name: LabName = None, as_json: Json = False
) -> None:
    """Measure rate, delay and loss between nodes, and compare with the configured values.

    Takes two seconds for each direction of each path.
    """
    from lab.wires import probe as network_probe  # deferred: slow to import

    record = go_to_lab(name)
    chosen = network_probe.probes(record, network, kind)
    note = noting(as_json)
    note(f"{record.name}: measuring {plural(len(chosen), 'path')}, one at a time")
    rows = list(network_probe.measure(record, chosen))
    if as_json:
        print_data({"lab": record.name, "ways": [row.public() for row in rows]})
    elif rows:
        _show(rows)
    else:
        typer.echo(
            "No link has a configured rate, delay or loss. Pass --network to measure one anyway."
        )
    if any(row.late for row in rows):
        raise typer.Exit(INCONCLUSIVE)
    raise typer.Exit(DONE if all(all(row.as_set.values()) for row in rows) else FAILED)


def _show(rows: "list[Row]") -> None:
    columns = ("network", "from", "to", ">Mbit/s", ">ms", ">lost", ">MB out, in", "verdict")
    cells = [_cells(row) for row in rows]
    console = rich.console.Console()
    title = f"Measured as {rows[0].kind.value} traffic (configured values in parentheses)"
    console.print(table(title, columns, cells))
    if late := sorted({who for row in rows for who in row.late}):
        typer.echo(f"Not valid: the machine had too little CPU time for {' and '.join(late)}.")


def _cells(row: "Row") -> list[str]:
    was_set, measured = row.probe.was_set, row.measured
    off = [name for name, good in row.as_set.items() if not good]
    verdict = f"{', '.join(off)} not as configured" if off else "as configured"
    counted = [size for size in (row.sent_bytes, row.received_bytes) if size is not None]
    return [
        *(row.way.network, row.way.sender, row.way.receiver),
        _beside(_mbit(measured.rate_bytes_per_s), _mbit(was_set.rate_bytes_per_s)),
        _beside(_ms(measured.delay_s), _ms(was_set.delay_s)),
        _beside(f"{measured.loss:.1%}", "cut" if was_set.cut else f"{was_set.loss:.1%}"),
        ", ".join(f"{size / 1e6:.1f}" for size in counted) or "-",
        "not valid" if row.late else verdict,
    ]


def _beside(measured: str, was_set: str) -> str:
    return f"{measured} ({was_set})"


def _mbit(bytes_per_s: float | None) -> str:
    return f"{bytes_per_s * 8 / 1e6:.1f}" if bytes_per_s else "-"


def _ms(delay_s: float | None) -> str:
    return "-" if delay_s is None else f"{delay_s * 1000:.2f}"


def add_to(_app: typer.Typer) -> None:
    """Register this command in the existing `hvlab network` group."""
    group.command(
        epilog=examples("hvlab network probe", "hvlab network probe --network migration --json")
    )(probe)
