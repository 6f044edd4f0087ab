"""The partition sweep of `hvlab sim --tables`: every network partition in every quorum mode."""

import time
from typing import Any

from rich.console import Console

from lab.simulation.runners import partition_play
from lab.simulation.runners.display import all_played
from lab.simulation.runners.partitions import failover_max_s, heal_max_s
from protocol.names import QuorumMode


def play_shapes(processes: int, console: Console) -> bool:
    """Run all partitions and print a summary. Return True if all ended as expected."""
    began = time.monotonic()
    stories = list(partition_play.all_shapes())
    played = all_played("shapes", _shape, stories, processes, console)
    wrong = [one for one in played if one.trouble]
    for one in wrong:
        console.print(f"{one.name}: {one.trouble}", markup=False, soft_wrap=True)
    most = max(partition_play.SIZES)
    sizes, promised = partition_play.SIZES, sum(one.is_promised for one in played)
    console.print(
        f"{len(played)} partitions of {', '.join(map(str, sizes))} nodes in {len(QuorumMode)} "
        f"quorum modes, {promised} with a side that must run all VMs, in "
        f"{time.monotonic() - began:.0f} s; failed: {len(wrong) or 'none'}",
        highlight=False,
    )
    timing = partition_play.TIMING
    for mode in QuorumMode:
        of_mode = [one for one in played if f" {mode.value}:" in one.name]
        console.print(
            f"  {mode.value}: slowest failover {max(one.failed_over_s for one in of_mode):.1f} "
            f"s (limit {failover_max_s(timing, most, mode):.1f} s), slowest recovery "
            f"{max(one.healed_s for one in of_mode):.1f} s (limit "
            f"{heal_max_s(timing, most, mode):.1f} s)",
            highlight=False,
        )
    return not wrong


def _shape(story: tuple[Any, QuorumMode]) -> partition_play.Played:
    return partition_play.play(*story)
