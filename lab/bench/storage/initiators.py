"""Interleaved iSCSI benchmarks: two initiators on tgtd, and two targets with the same initiator."""

import asyncio
import itertools
import json
import math
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import uvloop

from agent.storage.iscsi.io.connection import Portal
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.io.targets import Account, IscsiLuns, Settings
from agent.storage.vhd.io.chain import Chain
from lab.bench.experiment.stats import Note, spread_text
from lab.bench.labels import label
from lab.process.interrupts import shielding_children
from lab.report.page import Table
from protocol.io.packages import child_environment
from tests.support.tgtd import TARGET, tgtd

LUN_BYTES = 256 << 20
MIB = 1 << 20
RUN_S = 2.0
GOAL_INITIATOR, GOAL_TARGET, GOAL_TARGET_SMALL = 0.3, 1.0, 0.3
IQN = "iqn.2026-01.hvlab:bench"


@dataclass(frozen=True, slots=True)
class Load:
    """Requests of one size at a queue depth: sequential from 1 MiB on, and otherwise random."""

    request_bytes: int
    depth: int
    writes: bool = False
    byte: bytes = b"\0"

    @property
    def is_random(self) -> bool:
        return self.request_bytes < MIB

    def offsets(self, disk_bytes: int) -> list[int]:
        """Return each request of the disk once, in the order of this load."""
        offsets = list(range(0, disk_bytes, self.request_bytes))
        if self.is_random:
            random.Random(1).shuffle(offsets)
        return offsets


READS, WRITES, SMALL_READS = Load(MIB, 4), Load(MIB, 4, writes=True), Load(4096, 32)
NAMES = {
    READS: "1 MiB sequential reads",
    WRITES: "1 MiB sequential writes",
    SMALL_READS: "4 KiB random reads",
}


async def throughput(
    disk: Chain | IscsiLun,
    load: Load,
    offsets: Iterable[int],
    run_s: float = math.inf,
    *,
    flush: bool = False,
) -> float:
    """Return bytes per second, for `run_s` or until the offsets end, and a final `flush`."""
    unit = disk.block_bytes if isinstance(disk, IscsiLun) else 1
    buffers = [memoryview(bytearray(load.byte * load.request_bytes)) for _ in range(load.depth)]
    remaining, done, began = iter(offsets), 0, time.monotonic()

    async def work(buffer: memoryview) -> None:
        nonlocal done
        while time.monotonic() < began + run_s and (offset := next(remaining, None)) is not None:
            at = offset // unit
            await (disk.write(at, [buffer]) if load.writes else disk.read_into(at, buffer))
            done += len(buffer)

    await asyncio.gather(*map(work, buffers))
    if flush:
        await disk.flush()
    return done / (time.monotonic() - began)


@dataclass(slots=True)
class PairedResult:
    """The throughput of both sides under one workload, in bytes per second for each round."""

    name: str
    goal: float
    ours: list[float] = field(default_factory=list)
    theirs: list[float] = field(default_factory=list)

    @property
    def ratios(self) -> list[float]:
        return [mine / other for mine, other in zip(self.ours, self.theirs, strict=True)]

    def as_data(self) -> dict[str, object]:
        return {
            "goal": self.goal,
            "ratio": statistics.median(self.ratios),
            "ratios": self.ratios,
            "ours_bytes_per_s": self.ours,
            "theirs_bytes_per_s": self.theirs,
        }


@dataclass(frozen=True, slots=True)
class TargetAddress:
    """A target's port and LUN number."""

    port: int
    lun: int


@contextmanager
def run_tgtd(folder: Path) -> Iterator[TargetAddress]:
    with tgtd(folder, (LUN_BYTES,)) as running:
        yield TargetAddress(running.ports[0], 1)


@contextmanager
def run_san(folder: Path, lun_bytes: int = LUN_BYTES) -> Iterator[TargetAddress]:
    ready_fd, write_fd = os.pipe()
    argv = [sys.executable, "-m", "san", "--name", "san", "--state-dir", str(folder / "san")]
    argv += ["--target", TARGET, "--lun", f"one={lun_bytes}", "--portal", "127.0.0.1:0"]
    with (folder / "san.log").open("wb") as log, shielding_children():
        argv += ["--ready-fd", str(write_fd)]
        process = subprocess.Popen(
            argv, pass_fds=(write_fd,), stdout=log, stderr=log, env=child_environment()
        )
    os.close(write_fd)
    try:
        with os.fdopen(ready_fd) as pipe:
            reported = json.loads(pipe.readline().removeprefix("ready "))
        yield TargetAddress(int(reported["portals"][0].rpartition(":")[2]), 0)
    finally:
        process.terminate()
        process.wait()


def libiscsi(address: TargetAddress, load: Load) -> float:
    """Return the read throughput of `iscsi-perf` in bytes per second."""
    url = f"iscsi://127.0.0.1:{address.port}/{TARGET}/{address.lun}"
    argv = ["iscsi-perf", "-m", str(load.depth), "-b", str(load.request_bytes // 512)]
    argv += [*["-r"] * load.is_random, url]
    began = time.monotonic()
    process = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    try:
        text, _ = process.communicate(timeout=RUN_S)
    except subprocess.TimeoutExpired:
        process.terminate()
        text, _ = process.communicate()
    averages = re.findall(r"iops average (\d+)", text)
    if not averages:
        raise RuntimeError(
            f"iscsi-perf reported no result after {time.monotonic() - began:.1f} s: {text[-200:]}"
        )
    return float(averages[-1]) * load.request_bytes


def fio(path: Path, load: Load) -> float:
    """Return the throughput of one `fio` thread on the backing file, in bytes per second."""
    direction = "write" if load.writes else "read"
    argv = ["fio", "--name=file", f"--filename={path}", f"--bs={load.request_bytes}"]
    argv += [f"--rw={'rand' * load.is_random}{direction}", "--ioengine=psync", "--time_based"]
    argv += [f"--runtime={RUN_S:g}", "--output-format=json"]
    completed = subprocess.run(argv, capture_output=True, text=True, check=True)
    return float(json.loads(completed.stdout)["jobs"][0][direction]["bw_bytes"])


def hvlab_initiator(address: TargetAddress, load: Load) -> float:
    """Return the throughput of hvlab's initiator in bytes per second."""

    async def measure() -> float:
        portals = [Portal("127.0.0.1", address.port)]
        luns = IscsiLuns(portals, Account(IQN, TARGET), Settings(unguarded=True))
        await luns.start()
        try:
            (lun,) = luns.luns.values()
            return await throughput(lun, load, itertools.cycle(load.offsets(LUN_BYTES)), RUN_S)
        finally:
            await luns.close()

    return uvloop.run(measure())


Side = Callable[[Load], float]


def _compare(
    pairs: Sequence[tuple[Load, str, float, Side, Side]], rounds: int, note: Note
) -> list[PairedResult]:
    """Measure each (load, name, goal, ours, theirs) once per round."""
    results = [PairedResult(f"{NAMES[load]}, {name}", goal) for load, name, goal, *_ in pairs]
    for index in range(rounds):
        note(f"iSCSI, round {index + 1} of {rounds}")
        for result, (load, _, _, ours, theirs) in zip(results, pairs, strict=True):
            result.ours.append(ours(load))
            result.theirs.append(theirs(load))
    return results


def compare_initiators(rounds: int, folder: Path, note: Note) -> list[PairedResult]:
    """Compare hvlab's initiator with libiscsi on one tgtd."""
    with run_tgtd(folder) as address:
        hvlab_initiator(address, WRITES)  # or the first round would read holes
        sides = partial(hvlab_initiator, address), partial(libiscsi, address)
        pair = ("initiators on tgtd", GOAL_INITIATOR, *sides)
        return _compare([(SMALL_READS, *pair), (READS, *pair)], rounds, note)


def compare_targets(rounds: int, folder: Path, note: Note) -> list[PairedResult]:
    """Compare hvlab's target with tgtd, and with `fio` on its file, which is an upper bound."""
    with run_san(folder) as san, run_tgtd(folder) as other:
        ours, theirs = partial(hvlab_initiator, san), partial(hvlab_initiator, other)
        ours(WRITES)  # or the first round would read holes
        theirs(WRITES)
        large = ("targets by our initiator", GOAL_TARGET, ours, theirs)
        small = partial(libiscsi, san), partial(libiscsi, other)
        pairs: list[tuple[Load, str, float, Side, Side]] = [(READS, *large), (WRITES, *large)]
        pairs.append((SMALL_READS, "targets by libiscsi", GOAL_TARGET_SMALL, *small))
        if shutil.which("fio") is None:
            note("fio is not installed (Debian package fio): skipping the backing file baseline")
        else:
            on_file = partial(fio, next((folder / "san" / "luns").glob("*.img")))
            name = "over iSCSI beside fio on the file"
            pairs += [(load, name, 0.0, ours, on_file) for load in NAMES]
        return _compare(pairs, rounds, note)


def as_table(title: str, pairs: list[PairedResult]) -> Table:
    rows = [
        (
            label(pair.name),
            spread_text(pair.ours, 1e-6),
            spread_text(pair.theirs, 1e-6),
            spread_text(pair.ratios),
            f">= {pair.goal:g}" if pair.goal else "",
        )
        for pair in pairs
    ]
    headings = ("load", "measured, MB/s", "baseline, MB/s", "ratio", "goal")
    return Table(title, headings, rows, "median (min to max)")
