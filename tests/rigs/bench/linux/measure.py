"""Runs the interleaved rounds: each variant migrates its guest once in each round."""

import asyncio
import contextlib
import importlib.util
import shutil
import subprocess
from collections.abc import AsyncIterator, Callable, Sequence
from ipaddress import IPv4Address
from pathlib import Path

import uvloop

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL, MAP, probe_kernel
from agent.vm.qemu.io.probe import TRACKER_VARIABLE, find_qemu, probe_linux
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.qemu.qmp import read_version
from lab.bench.experiment.testbed import HEADROOM_BYTES, NODES
from lab.deploy.cluster import make_topology, running_cluster
from lab.deploy.launch import Programs
from lab.process.home import Home
from linux_image.io.cache import require_image
from linux_image.recipe import ImageError
from protocol.io.clock import boottime
from protocol.units import exact_size, plural
from protocol.workload import LINUX_IMAGE_BYTES_MIN
from tests.rigs.bench.goals import evidence_of
from tests.rigs.bench.linux.clients import (
    GapProbe,
    GuestLost,
    fill,
    longest_gap_s,
    redis_load,
    switching_processes,
)
from tests.rigs.bench.linux.lab_guest import LabGuest
from tests.rigs.bench.linux.qemu_guest import QemuGuest
from tests.rigs.bench.linux.results import (
    LARGE,
    LOADS,
    OURS,
    REDIS,
    SMALL,
    LinuxResult,
    Sample,
    Variant,
)

ROUNDS_MAX = 15
SMALL_BYTES_MAX, LARGE_BYTES = 256 << 20, 2 << 30
"""The guest uses about 120 MiB of either."""

TRIES_MAX = 3
"""For each migration by QEMU, which can lose its guest."""

WARM_UP_S, AFTER_S = 1.0, 0.5
"""The client is watched this long before a migration, and after it, while the target warms up."""


def missing_requirement() -> str | None:
    """Return what this machine lacks for the benchmark, or None. Builds the image if needed."""
    if problem := probe_linux(MAP if probe_kernel() else KERNEL):
        return problem
    if shutil.which("redis-benchmark") is None:
        return "redis-benchmark is not installed: install the Debian package redis-tools"
    if importlib.util.find_spec("qemu") is None:
        return "the Python package qemu.qmp is not installed: install hvlab[bench]"
    try:
        require_image()
    except ImageError as error:
        return error.message
    return None


async def measure_linux(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> LinuxResult:
    """Run the benchmark. Raises LabError if hvlab loses its guest; QEMU's is booted again."""
    memory_bytes = min(max(memory_bytes, LINUX_IMAGE_BYTES_MIN), SMALL_BYTES_MAX)
    program = find_qemu()
    assert program is not None, "missing_requirement() finds that"
    result = LinuxResult(
        f"Linux with {exact_size(memory_bytes)} under QEMU {_version(program)} (TCG), "
        f"{plural(rounds, 'round')}"
    )
    home = Home.temporary(folder / "home")
    for size, variants in ((memory_bytes, SMALL), (LARGE_BYTES, LARGE)):
        async with contextlib.AsyncExitStack() as stack:
            note(f"linux: booting the guests with {exact_size(size)}")
            ours = {
                compares: await stack.enter_async_context(_lab_guest(home, size, compares))
                for compares in sorted({variant.compares for variant in variants})
            }
            address = str(IPv4Address(ours[False].address) - 1)  # in the lab's range, and unused
            theirs = QemuGuest(program, require_image(), size, address)
            stack.push_async_callback(theirs.aclose)
            await theirs.boot()
            for load in LOADS:
                if load == REDIS:
                    await asyncio.gather(
                        fill(theirs.redis), *(fill(x.redis) for x in ours.values())
                    )
                for number in range(rounds):
                    note(f"linux: {exact_size(size)}, {load}, round {number + 1} of {rounds}")
                    await _run_round(result, variants, ours, theirs, load, number)
    return result


@contextlib.asynccontextmanager
async def _lab_guest(home: Home, memory_bytes: int, compares: bool) -> AsyncIterator[LabGuest]:
    """Run the guest in a lab of its own, whose agents compare pages if `compares`."""
    memory = exact_size(memory_bytes + HEADROOM_BYTES)
    name = COMPARE if compares else "default"
    emulated = "accelerator: tcg\n"  # like the guest of QEMU's own migration
    topology = make_topology(len(NODES), name=name, memory=memory, delay="2s", more=emulated)
    prefix = ("env", f"{TRACKER_VARIABLE}={COMPARE}") if compares else ()
    async with running_cluster(topology, home, Programs((*prefix, *Programs().agent))) as cluster:
        guest = LabGuest(cluster, memory_bytes)
        await guest.create()
        yield guest


async def _run_round(
    result: LinuxResult,
    variants: Sequence[Variant],
    ours: dict[bool, LabGuest],
    theirs: QemuGuest,
    load: str,
    number: int,
) -> None:
    first = number % len(variants)
    for variant in (*variants[first:], *variants[:first]):
        for _ in range(TRIES_MAX):
            try:
                sample = await _measure(ours[variant.compares], theirs, variant, load, number)
            except GuestLost as error:
                if variant.qemu is None:
                    raise
                failure = f"{variant.name} failed in {load} round {number + 1}: {error}."
                result.failures.append(failure)
                await theirs.boot()
                if load == REDIS:
                    await fill(theirs.redis)
            else:
                result.samples.append(sample)
                break


async def _measure(
    ours: LabGuest, theirs: QemuGuest, variant: Variant, load: str, number: int
) -> Sample:
    endpoint = theirs.redis if variant.qemu else ours.redis
    async with contextlib.AsyncExitStack() as clients:
        probe = clients.enter_context(contextlib.closing(GapProbe(endpoint)))
        await probe.wait_for_answer()
        if load == REDIS:
            clients.enter_context(redis_load(endpoint))
            await clients.enter_async_context(switching_processes(endpoint[0]))
        forecast = (ours.forecast(variant),) if variant == OURS else ()
        await asyncio.gather(asyncio.sleep(WARM_UP_S), *forecast)
        watched_s = boottime()
        await asyncio.sleep(AFTER_S)
        began_s = boottime()
        migrated = await (theirs.migrate(variant.qemu) if variant.qemu else ours.migrate(variant))
        await asyncio.sleep(AFTER_S)
        ended_s = boottime()
        await probe.wait_for_answer()
    gap_s = longest_gap_s(probe.moments, began_s, ended_s)
    usual_gap_s = longest_gap_s(probe.moments, watched_s, began_s)
    return Sample(load, variant.name, number, migrated, gap_s, usual_gap_s)


def _version(program: str) -> str:
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=True)
    return ".".join(map(str, read_version(output.stdout)))


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_linux(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    return PartResult(result.as_data(), result.tables(), evidence=evidence_of(result.goals()))
