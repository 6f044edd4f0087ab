"""Checks that nothing keeps growing in a busy lab: `make soak`, or `python -m tests.soak`.

The lab has a SAN, a disk witness, ledger guests and a retention. One guest stays on its node, so
that a long-lived worker is measured too, and the others migrate in turn. The exit code is 0 if
nothing grew, 1 if something did, and 2 if the run showed nothing.
"""

import argparse
import asyncio
import csv
import itertools
import os
import sys
import tempfile
from pathlib import Path

import aiohttp

from cli.errors import Inconclusive
from coordinator.__main__ import LOG_SIZE_VARIABLE
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.cluster import make_topology, running_cluster
from lab.process.home import Home
from tests.soak.growth import SAMPLES_MIN, measure_growth
from tests.soak.sampling import sample_files, sample_metrics, sample_processes

NODES = ("node1", "node2", "node3")
GUESTS = ("ledger1", "ledger2", "ledger3")
MIGRATING = GUESTS[1:]
WRITTEN_BYTES = 144 << 10
"""What each guest writes in one interval, so that a shorter interval speeds up the whole lab."""

TIMEOUT_S = 120.0
COMPLETED_SHARE_MIN = 0.9

TOPOLOGY = """\
san: {luns: [{name: data, size: 1GiB, use: volume}]}
properties: {MigrationRetentionCount: 50, EventRetentionCount: 200}
"""


async def soak(options, home, samples):
    more = f"{TOPOLOGY}store: {options.store}\n"
    topology = make_topology(len(NODES), name="soak", delay="1s", threshold=20, more=more)
    async with running_cluster(topology, home) as cluster:
        cluster.api.timeout_s = TIMEOUT_S
        await create_guests(cluster, round(WRITTEN_BYTES / options.interval))
        programs = {program.name: program.process for program in cluster.lab.programs}
        turns, completed = itertools.cycle(MIGRATING), 0
        async for _ in Poll(options.minutes * 60, options.interval):
            if exited := cluster.lab.exited():
                raise Inconclusive(f"{exited[0].name} exited")
            sample = sample_processes(programs) | sample_files(cluster.lab.state_dir)
            samples.append(sample | await sample_metrics(cluster.api.url))
            completed += await migrate(cluster, next(turns))
        print(f"soak: {completed} of {len(samples)} migrations completed")
        if len(samples) < SAMPLES_MIN or completed < COMPLETED_SHARE_MIN * len(samples):
            raise Inconclusive("too few migrations completed")
        for vm in GUESTS:
            await cluster.wait_online(vm, (await cluster.vm(vm))["steps"], within_s=TIMEOUT_S)


async def create_guests(cluster, bytes_per_s):
    for seed, (vm, node) in enumerate(zip(GUESTS, NODES, strict=True), start=1):
        body = {"name": vm, "node": node, "memory": "8MiB", "fill": "zero", "seed": seed}
        workload = f"ledger:rate={bytes_per_s}B/s,entry=4096"
        await cluster.api.post("/vms", {**body, "workload": workload, "disks": [32 << 20]})
        await cluster.wait_online(vm, 0, within_s=TIMEOUT_S)


async def migrate(cluster, vm):
    """Migrate the VM to the next node, and return whether that completed."""
    source = (await cluster.wait_online(vm, within_s=TIMEOUT_S))["node"]
    attempt = await cluster.migrate(vm, NODES[(NODES.index(source) + 1) % len(NODES)])
    return (await cluster.wait_ended(attempt, TIMEOUT_S, every_s=0.25))["outcome"] == "completed"


def report(samples):
    """Print everything that changed, and return the exit code."""
    results = [growth for growth in measure_growth(samples) if growth.late_median]
    print(f"{'peak, 2nd quarter':>18}{'median, last':>14}")
    for growth in (trend for trend in results if trend.late_median != trend.earlier_peak):
        print(
            f"{growth.earlier_peak:18,.0f}{growth.late_median:14,.0f}  {growth.subject}: "
            f"{growth.quantity}{'  GROWING' if growth.is_growing else ''}"
        )
    growing = sum(growth.is_growing for growth in results)
    print(f"soak: {growing} of {len(results)} quantities keep growing")
    return 1 if growing else 0


def write_samples(samples, path):
    with path.open("w", newline="") as file:
        rows = csv.writer(file)
        rows.writerow(("sample", "subject", "quantity", "value"))
        for number, sample in enumerate(samples):
            rows.writerows((number, *key, value) for key, value in sample.items())


def main(argv):
    parser = argparse.ArgumentParser(prog="python -m tests.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60.0, help="duration (default: 60)")
    parser.add_argument("--interval", type=float, default=3.0, help="seconds between migrations")
    parser.add_argument("--store", choices=("sqlite", "etcd"), default="sqlite")
    parser.add_argument("--samples", type=Path, help="write all samples to this CSV file")
    parser.add_argument(
        "--log-size",
        default="2KiB",
        help="size at which logs rotate (default: 2KiB, so that they fill within the run)",
    )
    options, samples = parser.parse_args(argv), []
    os.environ[LOG_SIZE_VARIABLE] = options.log_size
    try:
        with tempfile.TemporaryDirectory(prefix="hvlab-soak-") as folder:
            asyncio.run(soak(options, Home(Path(folder)), samples))
    except (LabError, aiohttp.ClientError) as exc:
        print(f"soak: inconclusive after {len(samples)} migrations: {exc}", file=sys.stderr)
        return 2
    finally:
        if options.samples:
            write_samples(samples, options.samples)
    return report(samples)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
