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

RANGE_NOTE = "Ranges in parentheses reflect the variation observed in the guest and the network."


def estimate(data: Row) -> Renderables:
    """Render the guest's dirty-page curve and the prediction for each policy."""
    throughput = data["wire_bytes_per_s"]
    speed = (
        f"{format_rate(throughput['likely'])} ({format_rate(throughput['least'])} to "
        f"{format_rate(throughput['most'])})"
    )
    lines = [
        f"{data['vm']} from {data['source']} to {text(data['target'])}",
        f"Throughput: {speed}, based on {data['basis']}.",
    ]
    if setup := data.get("setup_s"):
        lines.append(f"Preparation and cleanup: {_format_range(setup, format_duration)}.")
    if data["zero_share"] > 0.005:
        lines.append(f"Zero pages: {data['zero_share'] * 100:.0f} %.")
    if data["compressed_share"] < 1:
        lines.append(f"Compressed size: {data['compressed_share'] * 100:.0f} % of the original.")
    tables = (curve(data["curve"]), policies(data["policies"]))
    return ["\n".join(lines), *tables, *map(_stop_reason, data["policies"]), RANGE_NOTE]


def _stop_reason(row: Row) -> str:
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
            _range_cell(row["rounds"], format_count),
            _range_cell(row["wire_bytes"], format_size),
            format_duration(row["copy_s"]) if "copy_s" in row else "-",
            _range_cell(row["total_s"], format_duration),
            _range_cell(row["blackout_s"], format_ms),
        ]
        for row in rows
    ]
    headings = ("policy", ">rounds", ">sent", ">copy", ">total", ">blackout")
    return table("Predicted migration, by policy", headings, cells)


def _range_cell(figure: Row, formatter: Any) -> str:
    return _format_range(figure, formatter, "\n")


def _format_range(figure: Row, formatter: Any, separator: str = " ") -> str:
    likely, least, most = (formatter(figure[name]) for name in ("likely", "least", "most"))
    return likely if least == most else f"{likely}{separator}({least} to {most})"


def drain(data: Row) -> Renderables:
    """Render a drain estimate: each VM's order, target and predicted duration."""
    rows = [
        [
            *(str(place), str(row["vm"]), str(row["target"])),
            _range_cell(row["total_s"], format_duration),
            _range_cell(row["blackout_s"], format_ms),
        ]
        for place, row in enumerate(data["vms"], start=1)
    ]
    vms = plural(data["concurrent_migrations"], "VM")
    title = f"Draining {data['node']}, {vms} at a time"
    idle = "nothing to live migrate" if data.get("not_live") else "nothing to move"
    headings = (">order", "VM", "target", ">total", ">blackout")
    parts: list[Any] = [table(title, headings, rows)] if rows else [f"{title}: {idle}"]
    not_live = data.get("not_live", {}).items()
    parts += [f"{vm} moves with the type {kind}, which is not estimated." for vm, kind in not_live]
    parts += [f"{row['vm']} stays: {row['reason']}" for row in data["stay"]]
    if rows:
        parts.append(f"Total: {_format_range(data['total_s'], format_duration)}.")
    return parts


def compare_duration(data: Row, took_s: float) -> str:
    """Compare a drain's actual duration with the prediction."""
    total = data["total_s"]
    error = (took_s - total["likely"]) / max(total["likely"], 1e-9)
    inside = "within" if total["least"] <= took_s <= total["most"] else "outside"
    bounds = f"{format_duration(total['least'])} to {format_duration(total['most'])}"
    return (
        f"Predicted {format_duration(total['likely'])}, took {format_duration(took_s)} "
        f"({error:+.0%}; {inside} the range of {bounds})."
    )
