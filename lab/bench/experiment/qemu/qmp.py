"""QEMU's command line and migration settings, and parsing of its output and guest heartbeats."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from protocol.names import PAGE_BYTES

BEAT_S = 0.005
TICKS_PER_S = 1000
LOST = 0x80
"""Set in a heartbeat once the guest has found a corrupted page."""

_COUNT = 0x7F
NO_LIMIT_BYTES_PER_S = 1 << 40

QmpObject = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class QemuConfig:
    """A QEMU migration configuration. `post_copy_after` is the number of pre-copy rounds."""

    name: str
    downtime_ms: int = 300
    streams: int = 0
    """The number of multifd channels; 0 for a single plain stream."""

    compression: str = "none"
    post_copy_after: int | None = None
    rate_bytes_per_s: int = NO_LIMIT_BYTES_PER_S
    on_linux: bool = False
    """Run the guest program on Linux instead of on bare metal."""

    populates: bool = True
    """Allocate the target's RAM beforehand, as hvlab does. By default QEMU does not."""

    @property
    def capabilities(self) -> list[QmpObject]:
        wanted = ["events"]
        wanted += ["multifd"] if self.streams else []
        wanted += ["postcopy-ram"] if self.post_copy_after is not None else []
        return [{"capability": name, "state": True} for name in wanted]

    @property
    def parameters(self) -> dict[str, Any]:
        values: dict[str, Any] = {
            "max-bandwidth": self.rate_bytes_per_s,
            "downtime-limit": self.downtime_ms,
        }
        if self.streams:
            values |= {"multifd-channels": self.streams, "multifd-compression": self.compression}
        return values


PLAIN = QemuConfig("QEMU plain")
DEFAULTS = QemuConfig("QEMU defaults", rate_bytes_per_s=128 << 20, populates=False)
MULTIFD = QemuConfig("QEMU multifd", streams=2)


@dataclass(frozen=True, slots=True)
class QemuLoad:
    """The QEMU guest's workload: writes over a working set at a fixed rate."""

    rate_bytes_per_s: int = 0
    set_bytes: int = 0
    is_uniform: bool = False
    """Write to random pages instead of in order, with a heartbeat every tick. Up to 256 MiB."""

    @property
    def guest_args(self) -> str:
        """The guest's arguments: see `qemu_load.h`."""
        if self.is_uniform:
            return f"0 {self.set_bytes // PAGE_BYTES} {self.rate_bytes_per_s // PAGE_BYTES}"
        return f"{self.pages_per_tick} {self.set_bytes // PAGE_BYTES}"

    @property
    def pages_per_tick(self) -> int:
        """The rate of a guest that writes in order, which is a whole number of pages."""
        return round(self.rate_bytes_per_s / TICKS_PER_S / PAGE_BYTES)

    @property
    def sweep_s(self) -> float:
        """The time that the guest takes to check every page of its working set."""
        return self.set_bytes / self.rate_bytes_per_s if self.rate_bytes_per_s else 0.0


@dataclass(slots=True)
class HeartbeatLog:
    """The heartbeats received on a serial port, with their arrival times."""

    moments: list[float] = field(default_factory=list)
    beats: list[int] = field(default_factory=list)

    def add(self, now: float, content: bytes) -> None:
        self.moments += [now] * len(content)
        self.beats += content


def argv(
    program: str, memory: Sequence[str], boot: Sequence[str], sockets: Mapping[str, str]
) -> list[str]:
    """Return the command line of a machine with only memory, one CPU and a serial port."""
    size, backend = memory
    return [
        *(program, "-accel", "tcg", "-machine", "pc,memory-backend=ram0", "-smp", "1"),
        *("-m", f"size={size}B", "-object", backend, *boot),
        *("-nodefaults", "-no-user-config", "-display", "none", "-no-reboot"),
        *("-chardev", f"socket,id=beats,path={sockets['beats']}", "-serial", "chardev:beats"),
        *("-qmp", f"unix:{sockets['qmp']},server=on,wait=off"),
    ]


def gap_s(source: HeartbeatLog, target: HeartbeatLog) -> float:
    """Return the guest's pause, which includes about `BEAT_S` of ordinary interval."""
    return target.moments[0] - source.moments[-1]


def check_guest(source: HeartbeatLog, target: HeartbeatLog) -> str:
    """Return what is wrong with the migrated guest, or an empty string."""
    if not target.beats:
        return "The guest sent no heartbeat on the target."
    if (target.beats[0] & _COUNT) != (source.beats[-1] + 1 & _COUNT):
        return f"Heartbeat {source.beats[-1] & _COUNT} was followed by {target.beats[0] & _COUNT}."
    if any(beat & LOST for beat in (*source.beats, *target.beats)):
        return "The guest found a corrupted page."
    return ""


def read_version(text: str) -> tuple[int, int]:
    """Parse output such as `QEMU emulator version 10.0.2 (Debian ...)`."""
    values = text.split("version", 1)
    if len(values) < 2:
        raise ValueError(f"no QEMU version in {text[:60]!r}")
    major, minor, *_ = values[1].split()[0].split(".")
    return int(major), int(minor)
