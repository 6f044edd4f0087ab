"""The partition sweep of `sim --exhaustive`: every network partition in every quorum mode."""

import time
from typing import Any

from rich.console import Console

from protocol.names import QuorumMode
from tests.rigs.sim.partitions import partition_runner
from tests.rigs.sim.partitions.partitions import failover_max_s, heal_max_s
from tests.rigs.sim.seed_pool import run_with_progress


def run_partitions(processes: int, console: Console) -> bool:
    """Run all partitions and print a summary. Return True if all ended as expected."""
    started_s = time.monotonic()
    cases = list(partition_runner.all_partitions())
    results = run_with_progress("shapes", _run_case, cases, processes, console)
    failed = [result for result in results if result.failure]
    for result in failed:
        console.print(f"{result.name}: {result.failure}", soft_wrap=True)
    max_nodes = max(partition_runner.SIZES)
    sizes, with_failover = (
        partition_runner.SIZES,
        sum(result.expects_failover for result in results),
    )
    console.print(
        f"{len(results)} partitions of {', '.join(map(str, sizes))} nodes in {len(QuorumMode)} "
        f"quorum modes, {with_failover} with a side that must run all VMs, in "
        f"{time.monotonic() - started_s:.0f} s; failed: {len(failed) or 'none'}",
    )
    timing = partition_runner.TIMING
    for mode in QuorumMode:
        mode_results = [result for result in results if f" {mode.value}:" in result.name]
        console.print(
            f"  {mode.value}: slowest failover "
            f"{max(result.failover_s for result in mode_results):.1f} s (limit "
            f"{failover_max_s(timing, max_nodes, mode):.1f} s), slowest recovery "
            f"{max(result.recovery_s for result in mode_results):.1f} s (limit "
            f"{heal_max_s(timing, max_nodes, mode):.1f} s)",
        )
    return not failed


def _run_case(case: tuple[Any, QuorumMode]) -> partition_runner.PartitionResult:
    return partition_runner.run_partition(*case)
