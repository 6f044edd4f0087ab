"""Output of migration and drain estimates."""

from collections.abc import Mapping
from typing import Any

from cli.render.tables import table, text
from cli.session import Renderables
from protocol.units import (
    format_count,
    format_duration,
    format_ms,
    format_rate,
    format_size,
    plural,
)

Row = Mapping[str, Any]

BOUND = "Ranges in parentheses reflect the variation observed in the guest and the network."


def estimate(data: Row) -> Renderables:
    """Render the guest's dirty-page curve and the prediction for each policy."""
    wire = data["wire_bytes_per_s"]
    speed = (
        f"{format_rate(wire['likely'])} ({format_rate(wire['least'])} to "
        f"{format_rate(wire['most'])})"
    )
    lines = [
        f"{data['vm']} from {data['source']} to {text(data['target'])}",
        f"Throughput: {speed}, based on {data['basis']}.",
    ]
    if data["zero_share"] > 0.005:
        lines.append(f"Zero pages: {data['zero_share'] * 100:.0f} %.")
    if data["packed_share"] < 1:
        lines.append(f"Compressed size: {data['packed_share'] * 100:.0f} % of the original.")
    tables = (curve(data["curve"]), policies(data["policies"]))
    return ["\n".join(lines), *tables, *map(_ending, data["policies"]), BOUND]


def _ending(row: Row) -> str:
    return f"{row['policy']}: {row['reason']}"


def curve(points: list[Row]) -> Any:
    rows = [
        [
            format_ms(point["seconds"]),
            format_size(point["bytes"]),
            f"{format_size(point['least_bytes'])} to {format_size(point['most_bytes'])}",
            format_rate(point["bytes"] / point["seconds"]),
        ]
        for point in points
    ]
    headings = (">interval", ">dirtied", ">range", ">rate")
    return table("Dirtied memory (each page counted once)", headings, rows)


def policies(rows: list[Row]) -> Any:
    cells = [
        [
            str(row["policy"]),
            _in_cell(row["rounds"], format_count),
            _in_cell(row["wire_bytes"], format_size),
            _in_cell(row["total_s"], format_duration),
            _in_cell(row["blackout_s"], format_ms),
        ]
        for row in rows
    ]
    headings = ("policy", ">rounds", ">sent", ">total", ">blackout")
    return table("Predicted migration, by policy", headings, cells)


def _in_cell(figure: Row, said: Any) -> str:
    return _figure(figure, said, "\n")


def _figure(figure: Row, said: Any, between: str = " ") -> str:
    likely, least, most = (said(figure[name]) for name in ("likely", "least", "most"))
    return likely if least == most else f"{likely}{between}({least} to {most})"


def drain(data: Row) -> Renderables:
    """Render a drain estimate: each VM's order, target and predicted duration."""
    rows = [
        [
            *(str(place), str(row["vm"]), str(row["target"])),
            _in_cell(row["total_s"], format_duration),
            _in_cell(row["blackout_s"], format_ms),
        ]
        for place, row in enumerate(data["vms"], start=1)
    ]
    title = f"Draining {data['node']}, {plural(data['at_once'], 'VM')} at a time"
    headings = (">order", "VM", "target", ">total", ">blackout")
    parts: list[Any] = [table(title, headings, rows)] if rows else [f"{title}: nothing to move"]
    parts += [f"{row['vm']} stays: {row['reason']}" for row in data["stay"]]
    if rows:
        parts.append(f"Total: {_figure(data['total_s'], format_duration)}.")
    return parts


def score(data: Row, took_s: float) -> str:
    """Compare a drain's actual duration with the prediction."""
    total = data["total_s"]
    off = (took_s - total["likely"]) / max(took_s, 1e-9)
    inside = "within" if total["least"] <= took_s <= total["most"] else "outside"
    bounds = f"{format_duration(total['least'])} to {format_duration(total['most'])}"
    return (
        f"Predicted {format_duration(total['likely'])}, took {format_duration(took_s)} "
        f"({off:+.0%}; {inside} the range of {bounds})."
    )
