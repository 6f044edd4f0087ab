"""Parse, validate and format workload specifications such as `hotspot:rate=50MB/s,set=64MiB`."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from protocol.names import PAGE_BYTES, Fill, VmSpec, Workload, WorkloadPart
from protocol.units import BYTES_MAX, exact_size, parse_bytes, parse_rate

DISK_WORKLOADS = ("ledger", "database")
"""The workloads that need a virtual disk."""

WORKLOADS = (
    *("idle", "uniform", "hotspot", "sweep", "wave", *DISK_WORKLOADS),
    *("zipf", "hotcold", "gc", "flush", "records"),
    *("service", "trace"),
)
"""The names of all workloads."""

PASSIVE_WORKLOADS = ("idle", "service")
"""The workloads that make no step on their own."""

MEMORY_WORKLOADS = tuple(
    name for name in WORKLOADS if name not in (*PASSIVE_WORKLOADS, *DISK_WORKLOADS, "trace")
)

BUILTIN_TRACES = ("idle", "redis", "web")
TRACE_SPEED_MIN, TRACE_SPEED_MAX = 0.001, 1000
TRACE_TEXT_CHARS_MAX = 1024

LINUX_WORKLOAD = Workload("linux")
"""Stands in for the workload of a Linux guest, which runs its own programs."""

LINUX_BYTES_MIN, LINUX_IMAGE_BYTES_MIN = 64 << 20, 128 << 20
"""The minimum memory of a Linux guest with its own kernel, and with the built-in image."""

SERVICE_BYTES_MIN = 4 << 20
"""The minimum memory of a `service` guest, for its sessions, keys and connection buffers."""

LOG_BLOCKS = 64
"""The number of blocks in a database's log, and the minimum for a ledger's."""

_PART_KINDS = (("service",), MEMORY_WORKLOADS, DISK_WORKLOADS)
_RATE_MIN_BYTES_PER_S = 1
"""Stands for `rate=0`, because a stored rate of 0 selects the default."""

_LINUX_BOOT_BYTES = 100 << 20
_BLOCKS = {"ledger": ("entry", 512), "database": ("page", 4096)}
_BLOCK_BYTES_MAX = 64 * 1024
_RATES_BYTES_PER_S = {
    "idle": 0,
    "trace": 0,
    "uniform": 20_000_000,
    "hotspot": 50_000_000,
    "sweep": 50_000_000,
    "wave": 50_000_000,
    "zipf": 50_000_000,
    "hotcold": 201_000_000,
    "gc": 100_000_000,
    "flush": 100_000_000,
    "records": 50_000_000,
    "service": 81_920_000,
}
_OPERATIONS_PER_S = {"ledger": 200, "database": 200}


def parse_workload(text: str) -> Workload:
    """Parse `NAME:rate=RATE,set=SIZE`, or several joined by `+`. Raises ValueError."""
    # A sign may also be part of a number, or of a trace's file name.
    texts = re.split(r"\+(?![0-9.])", text, maxsplit=len(_PART_KINDS))
    if len(texts) == 1 or text.lstrip().startswith("trace:"):
        return _parse_single(text)

    parts = [_parse_single(part) for part in texts]
    ordered = [part for names in _PART_KINDS for part in parts if part.name in names]
    kinds = [names for names in _PART_KINDS if any(part.name in names for part in parts)]
    if len(kinds) < len(parts):
        raise ValueError(
            f"invalid workload {text!r}: combine the service, one memory workload and one disk "
            "workload, as in service+hotspot+ledger; idle and trace run alone"
        )
    if unused := find_unused_option(ordered[0]):
        raise ValueError(unused)
    others = tuple(
        WorkloadPart(part.name, part.rate_bytes_per_s, part.set_bytes, part.block_bytes)
        for part in ordered[1:]
    )
    return replace(ordered[0], others=others)


def _parse_single(text: str) -> Workload:
    name, colon, rest = text.strip().partition(":")
    if name not in WORKLOADS:
        raise ValueError(f"unknown workload {name!r}: choose one of {', '.join(WORKLOADS)}")
    if name == "trace":
        return _parse_trace(rest)
    if colon and not rest:
        raise ValueError(
            f"invalid workload {text!r}: remove the trailing colon or add a setting such as "
            "rate=50MB/s"
        )

    settings = _parse_settings(text, name, rest)
    block = _parse_block_size(name, settings)
    rate = _parse_workload_rate(name, settings["rate"], block) if "rate" in settings else 0
    if "rate" in settings and name not in PASSIVE_WORKLOADS:
        rate = max(rate, _RATE_MIN_BYTES_PER_S)
    return Workload(name, rate, parse_bytes(settings["set"]) if "set" in settings else 0, block)


def part_names(text: str) -> list[str]:
    """Return the names of the parts of a workload as the API shows it, which may be `linux`."""
    parts = [text] if text.startswith("trace:") else text.split("+")
    return [part.partition(":")[0] for part in parts]


def _parse_trace(text: str) -> Workload:
    """Parse `FILE` or `FILE,speed=2`. The file's name may contain commas."""
    if len(text) > TRACE_TEXT_CHARS_MAX:
        raise ValueError(f"the trace's path is longer than {TRACE_TEXT_CHARS_MAX} characters")
    file, *settings = re.split(r",\s*(?=\w+\s*=)", text, maxsplit=1)
    if not (file := file.strip()) or not file.isprintable():
        raise ValueError(
            f"invalid trace {file!r}: expected trace:FILE, or a built-in trace such as trace:redis"
        )
    match = re.fullmatch(r"speed\s*=\s*([0-9]*\.?[0-9]+)x?", settings[0] if settings else "speed=1")
    if match is None or not TRACE_SPEED_MIN <= float(match[1]) <= TRACE_SPEED_MAX:
        raise ValueError(
            f"invalid trace setting {settings[0]!r}: expected a speed from {TRACE_SPEED_MIN} to "
            f"{TRACE_SPEED_MAX}, such as speed=2"
        )
    return Workload("trace", trace=file, speed=float(match[1]))


def resolve_trace(text: str, folder: Path) -> str:
    """Make the path of a workload's trace file, if any, absolute. Raises ValueError."""
    workload = parse_workload(text)
    if workload.trace in ("", *BUILTIN_TRACES):
        return text
    path = folder / posixpath.expanduser(workload.trace)  # Path's may raise
    return format_workload(replace(workload, trace=str(path.absolute())))


def trace_fields(workload: Workload) -> dict[str, object]:
    """Return the fields that only the stored form of a trace workload has."""
    return {"trace": workload.trace, "speed": workload.speed} if workload.trace else {}


def _parse_settings(text: str, name: str, rest: str) -> dict[str, str]:
    """Split `rate=...,set=...` into a dict."""
    keys = ("rate", "set", *(_BLOCKS[name][:1] if name in _BLOCKS else ()))
    settings: dict[str, str] = {}
    for setting in rest.split(",") if rest else ():
        key, equals, value = (part.strip() for part in setting.partition("="))
        if not equals or key not in keys:
            raise ValueError(
                f"invalid workload setting {setting.strip()!r}: expected a setting such as "
                "rate=50MB/s or set=64MiB"
            )
        if key in settings:
            raise ValueError(f"invalid workload {text!r}: {key} is set twice")
        settings[key] = value
    return settings


def _parse_block_size(name: str, settings: dict[str, str]) -> int:
    if name not in _BLOCKS or _BLOCKS[name][0] not in settings:
        return 0
    key = _BLOCKS[name][0]
    block = parse_bytes(settings[key])
    if problem := _check_block_size(name, block):
        raise ValueError(f"invalid setting {key}={settings[key]}: {problem}")
    return block


def _check_block_size(name: str, block: int) -> str:
    """Return why the workload cannot use this block size, or an empty string if it can."""
    minimum = _BLOCKS[name][1]
    if minimum <= block <= _BLOCK_BYTES_MAX and block % minimum == 0:
        return ""
    return f"expected a multiple of {minimum} bytes, at most {_BLOCK_BYTES_MAX}"


def _parse_workload_rate(name: str, text: str, block: int) -> int:
    """Parse a rate into bytes per second.

    For a disk workload, `200/s` means 200 blocks per second.
    """
    count = text.removesuffix("/s")
    if name not in _BLOCKS or not re.fullmatch("[0-9]{1,19}", count):
        return parse_rate(text)
    rate = int(count) * (block or _BLOCKS[name][1])
    if rate > BYTES_MAX:
        raise ValueError(f"invalid rate {text!r}: must be at most {BYTES_MAX} bytes/s")
    return rate


def block_bytes(workload: Workload) -> int:
    """Return the size of the blocks that the workload writes to its disk, or 0 if it uses no
    disk.
    """
    if not uses_disk(workload):
        return 0
    part = workload.parts[-1]
    return part.block_bytes or _BLOCKS[part.name][1]


def rate_bytes_per_s(workload: Workload) -> int:
    """Return the rate at which one part of a workload is to write: its own, or the default."""
    if workload.rate_bytes_per_s:
        return workload.rate_bytes_per_s
    if workload.name in _OPERATIONS_PER_S:
        return _OPERATIONS_PER_S[workload.name] * block_bytes(workload)
    return _RATES_BYTES_PER_S[workload.name]


def uses_disk(workload: Workload) -> bool:
    return workload.parts[-1].name in DISK_WORKLOADS


def find_unused_option(workload: Workload, disks_bytes: Sequence[int] = ()) -> str | None:
    """Return a message if an option would not have the effect that it names."""
    if workload.name in PASSIVE_WORKLOADS and (workload.rate_bytes_per_s or workload.set_bytes):
        writer = format_workload(replace(workload, name="uniform"))
        remedy = writer if workload.name == "idle" else f"service+{writer}"
        return f"workload {workload.name} has no write rate and no working set: use {remedy}"
    for part in workload.parts:
        if 0 < part.set_bytes < PAGE_BYTES:
            return (
                f"workload {part.name} has a set of only {part.set_bytes} bytes, less than a page: "
                f"give it a unit, as in set={part.set_bytes}MiB"
            )
    last = workload.parts[-1]
    if last.name == "database" and disks_bytes:
        room_bytes = disks_bytes[0] - LOG_BLOCKS * block_bytes(last)
        if 0 < room_bytes < last.set_bytes:
            return (
                f"workload database uses only {exact_size(room_bytes)} of its set of "
                f"{exact_size(last.set_bytes)}: give the VM a larger disk, or use a smaller set"
            )
    return None


def check_combined_memory(workload: Workload, memory_bytes: int) -> str | None:
    """Return an error message if the parts of a combined workload do not fit, otherwise None."""
    needed_bytes = sum(workload.part_pages) * PAGE_BYTES
    if not workload.others or needed_bytes <= memory_bytes:
        return None
    return (
        f"Workload {format_workload(workload)} needs {exact_size(needed_bytes)} of memory, but has "
        f"{exact_size(memory_bytes)}: give the VM more memory, or use a smaller set."
    )


def check_workload_disks(workload: Workload, disks_bytes: tuple[int, ...]) -> str | None:
    """Return an error message if the VM's disks do not suit the workload, otherwise None.

    A guest uses only the first disk.
    """
    if not uses_disk(workload):
        return None
    workload = workload.parts[-1]
    block = block_bytes(workload)
    if problem := _check_block_size(workload.name, block):
        return f"Workload {workload.name} cannot write blocks of {block} bytes: {problem}."
    if not disks_bytes:
        return (
            f"Workload {workload.name} needs a virtual disk, but the VM has none: give it a disk "
            "on a shared volume."
        )
    minimum = (LOG_BLOCKS + 1) * block
    if disks_bytes[0] < minimum:
        return (
            f"Workload {workload.name} needs a virtual disk of at least {minimum} bytes for "
            f"{block}-byte blocks, but the VM's first disk has {disks_bytes[0]} bytes."
        )
    return None


def format_workload(workload: Workload) -> str:
    """Return the text that `parse_workload` reads back as `workload`, without default values."""
    if workload.others:
        return "+".join(map(format_workload, workload.parts))
    if workload.trace:
        speed = "" if workload.speed == 1 else f",speed={workload.speed}".removesuffix(".0")
        return f"trace:{workload.trace}{speed}"
    settings, block = [], block_bytes(workload)
    if rate := workload.rate_bytes_per_s:
        in_blocks = block and rate % block == 0
        plain = exact_size(rate) + ("B" if block and exact_size(rate).isdecimal() else "")
        settings.append(f"rate={rate // block if in_blocks else plain}/s")
    if workload.set_bytes:
        settings.append(f"set={exact_size(workload.set_bytes)}")
    if workload.block_bytes:
        settings.append(f"{_BLOCKS[workload.name][0]}={exact_size(workload.block_bytes)}")
    return ":".join([workload.name, *([",".join(settings)] if settings else [])])


def disk_bytes(spec: VmSpec) -> int:
    """Return the size of the disk that the guest uses, or 0 if its workload uses none."""
    is_used = spec.guest is not None or uses_disk(spec.workload)
    return spec.disks[0].size_bytes if spec.disks and is_used else 0


def expected_memory_bytes(spec: VmSpec) -> int:
    """Return about how much memory a VM has in use soon after it boots."""
    usable_bytes, workload = spec.usable_pages * PAGE_BYTES, spec.workload
    if spec.guest is not None:  # the kernel describes each page in 64 bytes
        return min(usable_bytes, _LINUX_BOOT_BYTES + usable_bytes // 64)
    if spec.fill is not Fill.ZERO:
        return usable_bytes
    if any(part.name in MEMORY_WORKLOADS and part.set_bytes for part in workload.others):
        return sum(workload.part_pages) * PAGE_BYTES
    if workload.name == "idle" or workload.name in DISK_WORKLOADS:
        return 0
    return workload.set_bytes or usable_bytes
