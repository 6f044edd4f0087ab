"""Sizes, rates and workloads as people write them, such as `1GiB` and `hotspot:rate=50MB/s`."""

import re

from protocol.names import VmSpec, Workload
from protocol.units import BYTES_MAX, exact_size, parse_rate, parse_size

DISK_WORKLOADS = ("ledger", "database")
"""Whose guests need a disk."""

WORKLOADS = (
    *("idle", "uniform", "hotspot", "sweep", "wave", *DISK_WORKLOADS),
    *("zipf", "hotcold", "gc", "flush", "records"),
    "service",
)
"""What a guest can be told to do."""

SERVICE_BYTES_MIN = 4 << 20
"""A service needs room for its sessions, its keys, and what is under way of its connections."""

LOG_PLACES = 64
"""How many blocks the log of a database has, and a ledger at least."""

_BLOCKS = {"ledger": ("entry", 512), "database": ("page", 4096)}
_BLOCK_BYTES_MAX = 64 * 1024


def parse_workload(text: str) -> Workload:
    """The workload that `NAME:rate=RATE,set=SIZE` names; ValueError says what would be right."""
    name, colon, rest = text.strip().partition(":")
    if name not in WORKLOADS:
        raise ValueError(f"there is no workload {name!r}: choose one of {', '.join(WORKLOADS)}")
    if colon and not rest:
        raise ValueError(f"{text!r} ends in a colon: leave it out or go on like rate=50MB/s")

    said = _settings(text, name, rest)
    block = _block_of(name, said)
    rate = _rate_of(name, said["rate"], block) if "rate" in said else 0
    return Workload(name, rate, parse_size(said["set"]) if "set" in said else 0, block)


def _settings(text: str, name: str, rest: str) -> dict[str, str]:
    keys = ("rate", "set", *(_BLOCKS[name][:1] if name in _BLOCKS else ()))
    said: dict[str, str] = {}
    for setting in rest.split(",") if rest else ():
        key, equals, value = (part.strip() for part in setting.partition("="))
        if not equals or key not in keys:
            raise ValueError(
                f"{setting.strip()!r} is no setting of a workload: write rate=50MB/s or set=64MiB"
            )
        if key in said:
            raise ValueError(f"{text!r} sets {key} twice: say it once")
        said[key] = value
    return said


def _block_of(name: str, said: dict[str, str]) -> int:
    if name not in _BLOCKS or _BLOCKS[name][0] not in said:
        return 0
    key = _BLOCKS[name][0]
    block = parse_size(said[key])
    if wrong := _block_mistake(name, block):
        raise ValueError(f"{key}={said[key]} does not do: {wrong}")
    return block


def _block_mistake(name: str, block: int) -> str:
    """Nothing if a guest can write its disk in blocks of this size."""
    least = _BLOCKS[name][1]
    if least <= block <= _BLOCK_BYTES_MAX and block % least == 0:
        return ""
    return f"a multiple of {least} bytes is wanted, up to {_BLOCK_BYTES_MAX}"


def _rate_of(name: str, text: str, block: int) -> int:
    """Of a guest with a disk, `200/s` are operations, each of one block."""
    count = text.removesuffix("/s")
    if name not in _BLOCKS or not re.fullmatch("[0-9]{1,19}", count):
        return parse_rate(text)
    rate = int(count) * (block or _BLOCKS[name][1])
    if rate > BYTES_MAX:
        raise ValueError(f"{text!r} is more than {BYTES_MAX} bytes/s: choose a smaller rate")
    return rate


def block_bytes(workload: Workload) -> int:
    """In what blocks a guest writes its disk; 0 for guests that need none."""
    if workload.name not in _BLOCKS:
        return 0
    return workload.block_bytes or _BLOCKS[workload.name][1]


def why_no_disk(workload: Workload, disks_bytes: tuple[int, ...]) -> str | None:
    """What is wrong with a VM's disks for what its guest does, as a sentence; None if nothing is.

    A guest uses the first disk.
    """
    if workload.name not in DISK_WORKLOADS:
        return None
    block = block_bytes(workload)
    if wrong := _block_mistake(workload.name, block):
        return f"Workload {workload.name} cannot write blocks of {block} bytes: {wrong}."
    if not disks_bytes:
        return (
            f"Workload {workload.name} keeps what it does on a virtual disk, and the VM has none: "
            "give it one, on a volume."
        )
    least = (LOG_PLACES + 1) * block
    if disks_bytes[0] < least:
        return (
            f"Workload {workload.name} needs a virtual disk of at least {least} bytes for blocks "
            f"of {block}, and the first one of the VM has {disks_bytes[0]}."
        )
    return None


def format_workload(workload: Workload) -> str:
    """The text that `parse_workload` reads back as `workload`; defaults are left out."""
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
    """Of the disk that the guest uses: the VM's first, if it uses one."""
    return spec.disks[0].size_bytes if spec.disks and spec.workload.name in DISK_WORKLOADS else 0
