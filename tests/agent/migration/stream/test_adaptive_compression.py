"""Adaptive choice of the compression level, on modelled links and CPUs."""

import itertools
import random
from dataclasses import dataclass, field

import pytest

from agent.migration.stream.adaptive_compression import LEVELS, AdaptiveCompression
from agent.migration.stream.compression import LZ4

MIB = 1024 * 1024
BATCH_BYTES = MIB
TRIED_BYTES = BATCH_BYTES // 4
COPY_BYTES_PER_S = 3e9
CALL_S = 20e-6


Speeds = dict[int, tuple[float, float]]
"""What each level makes of some content: bytes a second, and how many times smaller."""


@dataclass
class Machine:
    """Models a buffered link and a CPU with a compression speed for each level."""

    wire_bytes_per_s: float
    speeds: Speeds
    buffer_bytes: int = 4 * MIB
    hiccups: random.Random | None = None
    delays: tuple[float, ...] = (1, 1, 1, 1, 1, 1, 1, 1.5, 2, 4)
    now: float = 0.0
    queued: float = 0.0
    queued_at: float = 0.0

    def pack(self, level: int, raw_bytes: int) -> tuple[int, float]:
        bytes_per_s, ratio = self.speeds[level]
        took_s = raw_bytes / bytes_per_s
        if self.hiccups is not None:
            took_s *= self.hiccups.choice(self.delays)
        self.now += took_s
        packed = int(raw_bytes / ratio)
        return (packed if packed < 0.97 * raw_bytes else raw_bytes), took_s

    def send(self, wire_bytes: int) -> float:
        began = self.now
        self.now += wire_bytes / COPY_BYTES_PER_S + CALL_S
        self._drain()
        self.queued += wire_bytes
        if self.queued > self.buffer_bytes:
            self.now += (self.queued - self.buffer_bytes) / self.wire_bytes_per_s
            self._drain()
        return self.now - began

    def _drain(self) -> None:
        gone = (self.now - self.queued_at) * self.wire_bytes_per_s
        self.queued, self.queued_at = max(0.0, self.queued - gone), self.now


@dataclass
class RunLog:
    """The level chosen for each batch and the time at which it was sent."""

    levels: list[int | None] = field(default_factory=list)
    ends: list[float] = field(default_factory=list)

    def bytes_per_s(self, first: int, last: int) -> float:
        return (last - first) * BATCH_BYTES / (self.ends[last - 1] - self.ends[first - 1])


def run(machine: Machine, compression: AdaptiveCompression, batches: int) -> RunLog:
    run_log = RunLog()
    for _ in range(batches):
        raw, wire, packed_s = BATCH_BYTES, 0, 0.0
        if (level := compression.level_to_probe()) is not None:
            packed, took_s = machine.pack(level, TRIED_BYTES)
            compression.on_compressed(level, TRIED_BYTES, packed, took_s)
            raw, wire, packed_s = raw - TRIED_BYTES, wire + packed, packed_s + took_s
        if compression.level is None:
            wire += raw
        else:
            packed, took_s = machine.pack(compression.level, raw)
            compression.on_compressed(compression.level, raw, packed, took_s)
            wire, packed_s = wire + packed, packed_s + took_s
        run_log.levels.append(compression.level)
        compression.on_sent(BATCH_BYTES, wire, packed_s, machine.send(wire))
        run_log.ends.append(machine.now)
    return run_log


def fixed(machine: Machine, level: int | None, batches: int) -> RunLog:
    run_log = RunLog()
    for _ in range(batches):
        wire = BATCH_BYTES if level is None else machine.pack(level, BATCH_BYTES)[0]
        machine.send(wire)
        run_log.ends.append(machine.now)
    return run_log


TEXT: Speeds = {
    LZ4: (0.55e9, 2.9),
    1: (0.35e9, 4.1),
    3: (0.25e9, 4.5),
    6: (0.07e9, 5.0),
    9: (0.04e9, 5.1),
}
RANDOM = {level: (3.0e9, 1.0) for level in LEVELS}
HALF = {LZ4: (1.2e9, 1.9), 1: (0.7e9, 2.0), 3: (0.5e9, 2.05), 6: (0.1e9, 2.1), 9: (0.05e9, 2.1)}
SLOW_AND_LITTLE = {level: (0.08e9, 1.15) for level in LEVELS}

WIRES = [2e6, 12e6, 50e6, 118e6, 300e6, 600e6, 1.2e9, 2.5e9]


@pytest.mark.parametrize("buffer_bytes", [MIB // 4, 4 * MIB])
@pytest.mark.parametrize("wire", WIRES)
@pytest.mark.parametrize("content", [TEXT, RANDOM, HALF, SLOW_AND_LITTLE])
class TestOnManyWires:
    def test_throughput_converges_near_best_fixed_level(
        self, content: Speeds, wire: float, buffer_bytes: int
    ) -> None:
        batches, settled = 300, 60
        run_log = run(Machine(wire, content, buffer_bytes), AdaptiveCompression(), batches)
        best = max(
            fixed(Machine(wire, content, buffer_bytes), level, batches).bytes_per_s(
                settled, batches
            )
            for level in (None, *LEVELS)
        )
        assert run_log.bytes_per_s(settled, batches) >= 0.86 * best

    def test_adaptive_is_no_slower_than_uncompressed_apart_from_probes(
        self, content: Speeds, wire: float, buffer_bytes: int
    ) -> None:
        run_log = run(Machine(wire, content, buffer_bytes), AdaptiveCompression(), 300)
        plain = fixed(Machine(wire, content, buffer_bytes), None, 300)
        # The first try alone is worth many batches where the wire is as fast as memory.
        tries_s = 0.01 + 0.02 * plain.ends[-1]
        assert run_log.ends[-1] <= plain.ends[-1] + tries_s

    def test_level_changes_at_most_16_times(
        self, content: Speeds, wire: float, buffer_bytes: int
    ) -> None:
        run_log = run(Machine(wire, content, buffer_bytes), AdaptiveCompression(), 300)
        assert sum(a != b for a, b in itertools.pairwise(run_log.levels)) <= 16


def test_text_on_gigabit_link_is_compressed_within_20_batches() -> None:
    run_log = run(Machine(118e6, TEXT), AdaptiveCompression(), 100)
    assert run_log.levels[20] is not None
    plain = fixed(Machine(118e6, TEXT), None, 100)
    assert plain.ends[-1] >= 2.5 * run_log.ends[-1]


@pytest.mark.parametrize("seed", range(8))
def test_compression_stays_effective_under_cpu_jitter(seed: int) -> None:
    machine = Machine(118e6, TEXT, hiccups=random.Random(seed))
    run_log = run(machine, AdaptiveCompression(118e6), 400)
    calm = fixed(Machine(118e6, TEXT, hiccups=random.Random(seed)), LZ4, 400)
    assert run_log.ends[-1] <= 1.15 * calm.ends[-1]
    assert sum(a != b for a, b in itertools.pairwise(run_log.levels)) <= 16


@pytest.mark.parametrize("seed", range(8))
def test_overloaded_cpu_is_at_most_6_percent_slower_than_uncompressed(seed: int) -> None:
    busy = (2.0, 2.0, 3.0, 5.0, 20.0)
    machine = Machine(118e6, TEXT, hiccups=random.Random(seed), delays=busy)
    run_log = run(machine, AdaptiveCompression(118e6), 1000)
    assert run_log.ends[-1] <= 1.06 * fixed(Machine(118e6, TEXT), None, 1000).ends[-1]


def test_random_pages_stay_uncompressed_with_under_3_percent_overhead() -> None:
    run_log = run(Machine(118e6, RANDOM), AdaptiveCompression(), 200)
    assert set(run_log.levels) == {None}
    assert run_log.ends[-1] <= 1.03 * fixed(Machine(118e6, RANDOM), None, 200).ends[-1]


def test_configured_rate_overrides_throughput_inflated_by_buffering() -> None:
    machine = Machine(12e6, TEXT, buffer_bytes=64 * MIB)
    run_log = run(machine, AdaptiveCompression(rate_bytes_per_s=12e6), 20)
    assert run_log.levels[8] is not None


def test_later_rounds_do_not_probe_in_first_8_batches() -> None:
    compression = AdaptiveCompression()
    compression.begin(0)
    assert compression.level_to_probe() is not None
    compression.begin(1)
    tried = []
    for _ in range(12):
        tried.append(compression.level_to_probe() is not None)
        compression.on_sent(BATCH_BYTES, BATCH_BYTES, 0.0, 0.01)
    assert tried == [False] * 8 + [True] * 4


def test_compression_is_disabled_when_link_becomes_fast() -> None:
    machine, compression = Machine(118e6, TEXT), AdaptiveCompression()
    run(machine, compression, 100)
    assert compression.level is not None
    machine.wire_bytes_per_s = 2.5e9
    run_log = run(machine, compression, 4000)
    assert run_log.levels[-1] is None


def test_compression_is_enabled_when_link_becomes_slow() -> None:
    machine, compression = Machine(2.5e9, TEXT), AdaptiveCompression()
    run(machine, compression, 200)
    assert compression.level is None
    machine.wire_bytes_per_s = 12e6
    run(machine, compression, 60)
    assert compression.level is not None


def test_compression_is_disabled_when_pages_become_random() -> None:
    machine, compression = Machine(118e6, dict(TEXT)), AdaptiveCompression()
    run(machine, compression, 60)
    machine.speeds = RANDOM
    run(machine, compression, 60)
    assert compression.level is None
