"""What `hvlab bench NAME` compares: which ways, under which load, and what they are held against.

The names follow QEMU's guestperf where it has them. A wire of 1 Gbit/s is a rate limit of 118 MB/s.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.bench.loads import (
    CALM,
    IDLE,
    KEY_VALUE,
    LOADS,
    MIB,
    MUNCHER,
    RECORDS,
    TEXT,
    Load,
)
from lab.bench.qemu.qmp import MULTIFD, PACKED, PLAIN, POST_COPY, TIGHT, QemuWay

WIRE = "118MB/s"
WIRED_SHARE = 4
"""A VM that travels over a wire has so much less memory, or each migration takes ten seconds."""


@dataclass(frozen=True)
class Case:
    """One way under one load; `travel` are fields of the request. With `qemu` it is not ours."""

    name: str
    load: Load = IDLE
    policy: str = "2008r2"
    travel: Mapping[str, Any] = field(default_factory=dict)
    verify: str = "off"
    asked_before: bool = False
    """An operator has it estimated first."""

    qemu: QemuWay | None = None


@dataclass(frozen=True)
class Comparison:
    """Some cases in turns; the first is what the others are held against."""

    name: str
    about: str
    cases: tuple[Case, ...]
    wired: bool = False
    """Its VM is smaller, for it travels over a wire of 1 Gbit/s or less."""

    fixed_bytes: int = 0
    """Its VM has this much memory, whatever was asked for."""

    rounds_max: int = 0
    """More would take too long for what they tell; 0 for no such limit."""

    def memory_bytes(self, asked_bytes: int) -> int:
        if self.fixed_bytes:
            return self.fixed_bytes
        return max(16 * MIB, asked_bytes // WIRED_SHARE) if self.wired else asked_bytes


MARKINGS = ("round", "sent", "peek")
TIMES_THE_WIRE = (1.3, 1.5, 2.0, 3.0)
"""Nearer to 1 the rounds of 2008 R2 are over before they have settled."""

MARKED_BYTES_PER_S, MARKED_SET_BYTES = 60_000_000, 32 * MIB


@dataclass(frozen=True)
class MarkedCase(Case):
    """A guest that writes so many times as fast as its wire carries."""

    times_the_wire: float = 1.0

    @property
    def marking(self) -> str:
        return str(self.travel["marking"])


def _marked(marking: str, times: float) -> MarkedCase:
    """Pages that were never written are zeros, which take no time; no pause is short enough."""
    rate, size = MARKED_BYTES_PER_S, MARKED_SET_BYTES
    load = Load("uniform 60 MB/s over 32 MiB", "uniform", rate, size, fill="zero")
    travel = {"rate": f"{round(rate / times)}B/s", "marking": marking, "downtime": "1ms"}
    name = f"{marking}, {times:g} times the wire"
    return MarkedCase(name, load, travel=travel, times_the_wire=times)


MARKED = Comparison(
    "marking",
    "when a page that is sent stops counting as dirty: where rounds of a random writer settle",
    tuple(_marked(marking, times) for times in TIMES_THE_WIRE for marking in MARKINGS),
    fixed_bytes=2 * MARKED_SET_BYTES,
    rounds_max=2,
)


def _wired(name: str, load: Load, policy: str = "2008r2", **travel: Any) -> Case:
    return Case(name, load, policy, {"rate": WIRE, **travel})


def _streams(count: int, **travel: Any) -> Case:
    return Case(f"{count} stream{'s' * (count > 1)}", travel={"streams": count, **travel})


COMPARISONS = (
    Comparison(
        "rounds",
        "when pre-copy stops: after ten rounds, or at a pause to aim at",
        (
            _wired("2008 R2: ten rounds", KEY_VALUE),
            *(
                _wired(f"downtime {ms} ms", KEY_VALUE, "downtime", downtime=f"{ms}ms")
                for ms in (300, 100, 20)
            ),
        ),
        wired=True,
    ),
    Comparison(
        "policies",
        "every policy with a guest that writes faster than its wire",
        tuple(
            _wired(policy, MUNCHER, policy)
            for policy in ("2008r2", "clark", "auto-converge", "ramp", "post-copy")
        ),
        wired=True,
    ),
    Comparison(
        "auto-converge",
        "in which steps the guest is slowed down",
        tuple(
            _wired(f"steps of {step:g}", MUNCHER, f"auto-converge:step={step:g}")
            for step in (0.1, 0.05, 0.2, 0.4)
        ),
        wired=True,
    ),
    Comparison(
        "post-copy",
        "post-copy after so many rounds",
        (
            _wired("2008 R2: no post-copy", MUNCHER),
            *(
                _wired(f"after {rounds}", MUNCHER, f"post-copy:rounds={rounds}")
                for rounds in (1, 2, 5)
            ),
        ),
        wired=True,
    ),
    Comparison(
        "compression",
        "levels of zstd, over a wire of 1 Gbit/s; memory full of text and code",
        (
            _wired("off", TEXT),
            _wired("auto", TEXT, compress="auto"),
            *(_wired(f"zstd {n}", TEXT, compress="zstd", level=n) for n in (1, 3, 9)),
        ),
        wired=True,
    ),
    Comparison(
        "compression-random",
        "what compression costs where nothing can be compressed",
        (
            _wired("off", IDLE),
            _wired("auto", IDLE, compress="auto"),
            _wired("zstd 1", IDLE, compress="zstd"),
        ),
        wired=True,
    ),
    Comparison(
        "compression-threads",
        "each stream packs in a thread of its own; no limit on the wire",
        (
            Case("off", TEXT),
            *(
                Case(
                    f"zstd 1, {n} stream{'s' * (n > 1)}",
                    TEXT,
                    travel={"compress": "zstd", "streams": n},
                )
                for n in (1, 2, 4)
            ),
        ),
    ),
    Comparison(
        "delta",
        "how much the source may remember of what it sent",
        (
            _wired("no delta", RECORDS),
            *(_wired(f"{n} MiB", RECORDS, delta=f"{n}MiB") for n in (8, 64, 256)),
            _wired("64 MiB, marks taken when sent", RECORDS, delta="64MiB", marking="sent"),
        ),
        wired=True,
    ),
    Comparison(
        "kept",
        "pages that the target still has from an earlier stay",
        (_wired("all are sent", CALM), _wired("kept ones are not", CALM, kept=True)),
        wired=True,
    ),
    Comparison("streams", "connections side by side", tuple(map(_streams, (1, 2, 4)))),
    Comparison(
        "ladder",
        "limits of bandwidth",
        tuple(
            Case(f"{rate} MB/s" if rate else "no limit", CALM, travel={"rate": f"{rate}MB/s"})
            for rate in (118, 30, 300, 1000, 0)
        ),
        wired=True,
    ),
    MARKED,
    Comparison(
        "checks",
        "checksums on batches, and comparing the memory at the switch",
        (
            Case("no checksum", travel={"checksum": False}),
            Case("checksum", travel={"checksum": True}),
            Case("checksum, verify full", travel={"checksum": True}, verify="full"),
        ),
    ),
    Comparison(
        "encryption",
        "pages in the clear and encrypted: as fast as they go, and over a wire of 1 Gbit/s",
        (
            Case("in the clear"),
            Case("encrypted", travel={"encrypt": True}),
            Case("in the clear, 2 streams", travel={"streams": 2}),
            Case("encrypted, 2 streams", travel={"streams": 2, "encrypt": True}),
            _wired("in the clear, 1 Gbit/s", IDLE),
            _wired("encrypted, 1 Gbit/s", IDLE, encrypt=True),
        ),
    ),
    Comparison(
        "workloads",
        "the named loads over a wire of 1 Gbit/s: predicted beside measured",
        tuple(_wired(load.name, load) for load in LOADS),
        wired=True,
    ),
    Comparison(
        "qemu",
        "QEMU with the same bytes, an idle guest",
        (
            Case("hvlab, 1 stream"),
            Case("hvlab, 2 streams", travel={"streams": 2}),
            *(Case(way.name, qemu=way) for way in (PLAIN, MULTIFD, PACKED, POST_COPY)),
        ),
    ),
    Comparison(
        "qemu-busy",
        "QEMU with the same bytes, a guest that writes 20 MB/s over 64 MiB",
        (
            Case("hvlab, downtime 5 ms", CALM, "downtime", {"downtime": "5ms"}),
            Case("hvlab, post-copy", CALM, "post-copy:rounds=1", {"downtime": "1ms"}),
            *(Case(way.name, CALM, qemu=way) for way in (PLAIN, MULTIFD, TIGHT, POST_COPY)),
        ),
    ),
)
BY_NAME = {comparison.name: comparison for comparison in COMPARISONS}
