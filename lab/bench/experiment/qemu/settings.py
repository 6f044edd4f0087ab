"""Translate a case's settings for QEMU, and find those that it has no equivalent for."""

import math
from collections.abc import Iterator

from lab.bench.experiment.case import Case
from lab.bench.experiment.qemu.qmp import NO_LIMIT_BYTES_PER_S, TICKS_PER_S, QemuConfig, QemuLoad
from protocol.names import PAGE_BYTES
from protocol.units import exact_size, format_rate
from protocol.workload import parse_workload

GUESTS = ("minimal", "linux")
OPTIONS = ("downtime", "streams", "compress", "rate")
POLICIES = ("2008r2", "downtime", "post-copy")
"""The first two both select QEMU's pre-copy, which always has a downtime limit."""

WORKLOADS = ("idle", "sweep", "uniform")
DEFAULT_DOWNTIME_MS = 300
UNIFORM_SET_BYTES_MAX = 256 << 20
RATE_TOLERANCE = 0.1


def qemu_config(case: Case) -> QemuConfig:
    request = case.request
    return QemuConfig(
        case.name,
        downtime_ms=round(request.downtime * 1e3) if request.downtime else DEFAULT_DOWNTIME_MS,
        streams=request.streams or 0,
        compression="zstd" if case.options.get("compress") == "zstd" else "none",
        post_copy_after=1 if case.policy == "post-copy" else None,
        rate_bytes_per_s=request.rate or NO_LIMIT_BYTES_PER_S,
        on_linux=case.qemu == "linux",
    )


def qemu_load(case: Case) -> QemuLoad:
    workload = parse_workload(case.workload)
    is_uniform = workload.name == "uniform" and case.qemu == "minimal"
    return QemuLoad(workload.rate_bytes_per_s, workload.set_bytes, is_uniform=is_uniform)


def find_unsupported(case: Case) -> Iterator[tuple[str, str]]:
    """Yield each setting of a case for QEMU that would have no effect, with the remedy."""
    keys = [key for key in case.options if key not in OPTIONS]
    keys += case.conditions.stated()
    if case.verify != "off":
        keys.append("verify")
    for key in keys:
        yield key, f"QEMU has no {key}: under cases, give it only to those of hvlab"
    if case.link_bytes_per_s:
        yield "link", "QEMU does not migrate over the lab's links: limit both with rate"
    if case.policy not in POLICIES:
        yield "policy", f"QEMU has no such policy: choose one of {', '.join(POLICIES)}"
    compress = case.options.get("compress", "off")
    if compress != "off" and (compress != "zstd" or not case.request.streams):
        yield "compress", "QEMU compresses only several streams: write zstd, and set streams"
    workload = parse_workload(case.workload)
    if workload.name not in WORKLOADS or workload.others:
        yield "workload", f"QEMU's guest cannot run this: choose one of {', '.join(WORKLOADS)}"
    elif workload.name != "idle" and not 0 < workload.set_bytes <= case.memory_bytes // 2:
        yield (
            "workload",
            "QEMU's guest needs room of its own: give a set of at most half its memory",
        )
    elif workload.name == "uniform" and workload.set_bytes > UNIFORM_SET_BYTES_MAX:
        most = exact_size(UNIFORM_SET_BYTES_MAX)
        yield "workload", f"QEMU's guest writes at random to at most {most}: choose a smaller set"


def workload_difference(case: Case) -> str:
    """Say how QEMU's guest departs from the case's workload, if it does."""
    load = qemu_load(case)
    if load.is_uniform or not load.rate_bytes_per_s:
        return ""
    bytes_per_s = load.pages_per_tick * PAGE_BYTES * TICKS_PER_S
    is_rate_close = math.isclose(bytes_per_s, load.rate_bytes_per_s, rel_tol=RATE_TOLERANCE)
    if is_rate_close and parse_workload(case.workload).name == "sweep":
        return ""
    return f"QEMU's guest wrote its pages in order, at {format_rate(bytes_per_s)}"
