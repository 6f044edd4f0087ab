"""Interleaved iSCSI benchmarks: two initiators on tgtd, and two targets with the same initiator."""

import asyncio
import contextlib
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import rich.table
import uvloop

from agent.storage.iscsi.io.connection import Portal
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.io.targets import Account, IscsiLuns, Settings
from hvlab._paths import child_environment
from lab.bench.labels import label
from lab.bench.migration.page_path import format_spread
from lab.bench.tgtd import TARGET, tgtd
from lab.process.interrupts import shielding_children

LUN_BYTES = 256 << 20
SMALL_BYTES, LARGE_BYTES = 4096, 1 << 20
SMALL_DEPTH, LARGE_DEPTH = 32, 4
RUN_S = 2.0
ROUNDS_MAX = 10
GOAL_INITIATOR, GOAL_TARGET, GOAL_TARGET_SMALL = 0.3, 1.0, 0.3
IQN = "iqn.2026-01.hvlab:bench"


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


def libiscsi(address: TargetAddress, length: int, depth: int, scattered: bool) -> float:
    """Return the read throughput of `iscsi-perf` in bytes per second."""
    url = f"iscsi://127.0.0.1:{address.port}/{TARGET}/{address.lun}"
    argv = ["iscsi-perf", "-m", str(depth), "-b", str(length // 512), *["-r"] * scattered, url]
    began = time.monotonic()
    process = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    try:
        text, _ = process.communicate(timeout=RUN_S)
    except subprocess.TimeoutExpired:
        process.terminate()
        text, _ = process.communicate()
    found = re.findall(r"iops average (\d+)", text)
    if not found:
        raise RuntimeError(
            f"iscsi-perf reported no result after {time.monotonic() - began:.1f} s: {text[-200:]}"
        )
    return float(found[-1]) * length


def fio(path: Path, length: int, scattered: bool, writes: bool = False) -> float:
    """Return the throughput of one `fio` thread on the backing file, in bytes per second."""
    mode = ("rand" if scattered else "") + ("write" if writes else "read")
    argv = ["fio", "--name=file", f"--filename={path}", f"--rw={mode}", f"--bs={length}"]
    argv += ["--ioengine=psync", "--time_based", f"--runtime={RUN_S:g}", "--output-format=json"]
    found = subprocess.run(argv, capture_output=True, text=True, check=True)
    job = json.loads(found.stdout)["jobs"][0]
    return float(job["write" if writes else "read"]["bw_bytes"])


Load = Callable[[IscsiLun, int], Coroutine[None, None, None]]


async def _run_concurrently(load: Load, depth: int, lun: IscsiLun, length: int) -> float:
    """Run `load` at queue depth `depth` for RUN_S and return bytes per second."""
    done = 0
    end = time.monotonic() + RUN_S

    async def work(number: int) -> None:
        nonlocal done
        while time.monotonic() < end:
            await load(lun, number)
            done += length

    began = time.monotonic()
    await asyncio.gather(*(work(number) for number in range(depth)))
    return done / (time.monotonic() - began)


async def _measure(
    address: TargetAddress, length: int, depth: int, scattered: bool, writes: bool
) -> float:
    portals = [Portal("127.0.0.1", address.port)]
    luns = IscsiLuns(portals, Account(IQN, TARGET), Settings(unguarded=True))
    await luns.start()
    try:
        (lun,) = luns.luns.values()
        buffers = [memoryview(bytearray(length)) for _ in range(depth)]
        count, blocks = LUN_BYTES // length, length // lun.block_bytes
        chosen, index = random.Random(7), iter(range(1 << 40))

        async def load(lun: IscsiLun, number: int) -> None:
            at = (chosen.randrange(count) if scattered else next(index) % count) * blocks
            if writes:
                await lun.write(at, [buffers[number]])
            else:
                await lun.read_into(at, buffers[number])

        return await _run_concurrently(load, depth, lun, length)
    finally:
        await luns.close()


def hvlab_initiator(
    address: TargetAddress, length: int, depth: int, scattered: bool, writes: bool = False
) -> float:
    """Return the throughput of hvlab's initiator in bytes per second."""
    return uvloop.run(_measure(address, length, depth, scattered, writes))


def compare_initiators(rounds: int, note: Callable[[str], None]) -> list[PairedResult]:
    """Compare hvlab's initiator with libiscsi on one tgtd."""
    small = PairedResult("4 KiB random reads, initiators on tgtd", GOAL_INITIATOR)
    large = PairedResult("1 MiB sequential reads, initiators on tgtd", GOAL_INITIATOR)
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        with run_tgtd(Path(folder)) as address:
            fill_disk(address)
            for index in range(min(rounds, ROUNDS_MAX)):
                note(f"initiators, round {index + 1}")
                small.theirs.append(libiscsi(address, SMALL_BYTES, SMALL_DEPTH, True))
                small.ours.append(hvlab_initiator(address, SMALL_BYTES, SMALL_DEPTH, True))
                large.theirs.append(libiscsi(address, LARGE_BYTES, LARGE_DEPTH, False))
                large.ours.append(hvlab_initiator(address, LARGE_BYTES, LARGE_DEPTH, False))
    return [small, large]


def fill_disk(address: TargetAddress) -> None:
    """Write the whole disk so that the first round does not read holes."""
    hvlab_initiator(address, LARGE_BYTES, LARGE_DEPTH, False, writes=True)


def compare_targets(rounds: int, note: Callable[[str], None]) -> list[PairedResult]:
    """Compare hvlab's target with tgtd: large transfers by hvlab's initiator, small reads by
    libiscsi.
    """
    reads = PairedResult("1 MiB sequential reads, targets by our initiator", GOAL_TARGET)
    writes = PairedResult("1 MiB sequential writes, targets by our initiator", GOAL_TARGET)
    small = PairedResult("4 KiB random reads, targets by libiscsi", GOAL_TARGET_SMALL)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hvlab-bench-")))
        addresses = (stack.enter_context(run_san(folder)), stack.enter_context(run_tgtd(folder)))
        for address in addresses:
            fill_disk(address)
        for index in range(min(rounds, ROUNDS_MAX)):
            note(f"targets, round {index + 1}")
            for address, side in zip(addresses, ("ours", "theirs"), strict=True):
                getattr(reads, side).append(
                    hvlab_initiator(address, LARGE_BYTES, LARGE_DEPTH, False)
                )
                getattr(writes, side).append(
                    hvlab_initiator(address, LARGE_BYTES, LARGE_DEPTH, False, writes=True)
                )
                getattr(small, side).append(libiscsi(address, SMALL_BYTES, SMALL_DEPTH, True))
    return [reads, writes, small]


def compare_with_fio(rounds: int, note: Callable[[str], None]) -> list[PairedResult]:
    """Compare iSCSI with `fio` on the same backing file. This is an upper bound, not a goal."""
    if shutil.which("fio") is None:
        note("fio is not installed (Debian package fio): skipping the backing file baseline")
        return []
    loads = {
        "1 MiB sequential reads": (LARGE_BYTES, LARGE_DEPTH, False, False),
        "1 MiB sequential writes": (LARGE_BYTES, LARGE_DEPTH, False, True),
        "4 KiB random reads": (SMALL_BYTES, SMALL_DEPTH, True, False),
    }
    pairs = {
        name: PairedResult(f"{name}, over iSCSI beside fio on the file", 0.0) for name in loads
    }
    with (
        tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder,
        run_san(Path(folder)) as address,
    ):
        fill_disk(address)
        (file,) = (Path(folder) / "san" / "luns").glob("*.img")
        for index in range(min(rounds, ROUNDS_MAX)):
            note(f"backing file, round {index + 1}")
            for name, (length, depth, scattered, writes) in loads.items():
                pairs[name].ours.append(hvlab_initiator(address, length, depth, scattered, writes))
                pairs[name].theirs.append(fio(file, length, scattered, writes))
    return list(pairs.values())


def as_table(title: str, pairs: list[PairedResult]) -> rich.table.Table:
    table = rich.table.Table(title=title, caption="median (min - max)")
    table.add_column("load")
    for heading in ("measured, MB/s", "baseline, MB/s", "ratio", "goal"):
        table.add_column(heading, justify="right")
    for pair in pairs:
        table.add_row(
            label(pair.name),
            format_spread([rate / 1e6 for rate in pair.ours]),
            format_spread([rate / 1e6 for rate in pair.theirs]),
            format_spread(pair.ratios),
            f">= {pair.goal:g}" if pair.goal else "",
        )
    return table
