"""`hvlab network probe`: measure a lab's links and compare them with their configuration."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.commands.networks import network as group
from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from cli.io.terminal import Terminal
from cli.render.tables import table
from cli.session import Json, examples
from lab.commands.labs import LabName, as_in_lab, print_json, progress_printer, reach_lab
from protocol.units import plural

if TYPE_CHECKING:
    from lab.faults.wires.probe import LinkMeasurement

NetworkOption = Annotated[
    str | None,
    typer.Option(
        "--network",
        help="Measure all paths on this network. Default: only paths with a configured rate, "
        "delay or loss.",
    ),
]
ClassOption = Annotated[
    str | None,
    typer.Option(
        "--class",
        help="Traffic class to measure as. Default: migration. Only on the loopback fabric.",
    ),
]


def probe(
    network: NetworkOption = None,
    kind: ClassOption = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Measure rate, delay and loss between nodes, and compare with the configured values.

    Takes two seconds for each direction of each path.
    """
    from lab.faults.wires import probe as network_probe  # deferred: slow to import

    record = reach_lab(name)
    chosen = network_probe.select_probes(record, network and as_in_lab(record, network), kind)
    note = progress_printer(as_json)
    note(f"{record.name}: measuring {plural(len(chosen), 'path')}, one at a time")
    rows = []
    for row in network_probe.measure(record, chosen):
        rows.append(row)
        on, sender, receiver, rate, *_, verdict = _cells(row)
        note(
            f"[{len(rows)}/{len(chosen)}] {sender} to {receiver} on {on}: {rate} Mbit/s, {verdict}"
        )
    if as_json:
        print_json({"lab": record.name, "paths": [row.as_data() for row in rows]})
    elif rows:
        _show(rows)
    else:
        typer.echo(
            "No link has a configured rate, delay or loss. Pass --network to measure one anyway."
        )
    if any(row.late for row in rows):
        raise typer.Exit(EXIT_INCONCLUSIVE)
    raise typer.Exit(EXIT_OK if all(all(row.as_set.values()) for row in rows) else EXIT_FAILED)


def _show(rows: "list[LinkMeasurement]") -> None:
    columns = ("network", "from", "to", ">Mbit/s", ">ms", ">lost", ">MB out, in", "verdict")
    cells = [_cells(row) for row in rows]
    console = Terminal()
    title = f"Measured as {rows[0].kind.value} traffic (configured values in parentheses)"
    console.print(table(title, columns, cells))
    if late := sorted({host for row in rows for host in row.late}):
        typer.echo(f"Not valid: the machine had too little CPU time for {' and '.join(late)}.")


def _cells(row: "LinkMeasurement") -> list[str]:
    configured, measured = row.probe.impairment, row.measured
    mismatched = [name for name, good in row.as_set.items() if not good]
    verdict = f"{', '.join(mismatched)} not as configured" if mismatched else "as configured"
    counted = [size for size in (row.sent_bytes, row.received_bytes) if size is not None]
    return [
        *(row.path.network, row.path.sender, row.path.receiver),
        _with_configured(_mbit(measured.rate_bytes_per_s), _mbit(configured.rate_bytes_per_s)),
        _with_configured(_ms(measured.delay_s), _ms(configured.delay_s)),
        _with_configured(
            f"{measured.loss:.1%}", "cut" if configured.cut else f"{configured.loss:.1%}"
        ),
        ", ".join(f"{size / 1e6:.1f}" for size in counted) or "-",
        "not valid" if row.late else verdict,
    ]


def _with_configured(measured: str, configured: str) -> str:
    return f"{measured} ({configured})"


def _mbit(bytes_per_s: float | None) -> str:
    return f"{bytes_per_s * 8 / 1e6:.1f}" if bytes_per_s else "-"


def _ms(delay_s: float | None) -> str:
    return "-" if delay_s is None else f"{delay_s * 1000:.2f}"


def add_to(_app: typer.Typer) -> None:
    """Register this command in the existing `hvlab network` group."""
    group.command(
        epilog=examples("hvlab network probe", "hvlab network probe --network migration --json")
    )(probe)
