"""The figures of disk I/O as text, for the commands and the console."""

from typing import TYPE_CHECKING

from protocol.units import format_count, format_duration, format_ms, format_rate, format_size

if TYPE_CHECKING:
    from protocol.api.disk_io import DiskIo

SHOWN_STALL_S = 1.0
"""A busy disk always has some request waiting, which is not worth a remark."""


def facts(io: "DiskIo | None") -> list[tuple[str, str]]:
    """Return labels and values; none if the figures are unknown."""
    if io is None:
        return []
    operations = io["reads"] + io["writes"] + io["flushes"]
    mean_s = io["total_latency_s"] / operations if operations else None
    latencies = ((io["latency_s"], "now"), (mean_s, "overall"))
    latency = [f"{format_ms(time_s)} {when}" for time_s, when in latencies if time_s is not None]
    return [
        ("disk activity", _activity(io)),
        ("disk reads", f"{format_count(io['reads'])} ({format_size(io['read_bytes'])})"),
        ("disk writes", f"{format_count(io['writes'])} ({format_size(io['written_bytes'])})"),
        ("disk flushes", format_count(io["flushes"])),
        ("disk latency", ", ".join(latency) or "-"),
        ("longest stall", format_duration(io["longest_stall_s"])),
        ("redirected data", _redirected(io)),
    ]


COLUMNS = ("activity", "latency", "longest stall", "redirected data")


def cells(io: "DiskIo | None") -> list[str]:
    """Return the values of `COLUMNS`."""
    if io is None:
        return ["-"] * len(COLUMNS)
    longest_stall = format_duration(io["longest_stall_s"])
    return [_activity(io), format_ms(io["latency_s"]), longest_stall, _redirected(io)]


def _activity(io: "DiskIo") -> str:
    rates = f"{format_count(io['operations_per_s'])} IOPS, {format_rate(io['bytes_per_s'])}"
    if io["stall_s"] < SHOWN_STALL_S:
        return rates
    return f"{rates}, stalled for {format_duration(io['stall_s'])}"


def _redirected(io: "DiskIo") -> str:
    sizes = io["redirected_bytes"].items()
    return ", ".join(f"{format_size(size)} over {network}" for network, size in sizes) or "none"
