"""Plays every shape of a broken network under every way to count votes."""

import time
from typing import Any

from rich.console import Console

from lab.simulation.runners import partition_play
from lab.simulation.runners.display import all_played
from lab.simulation.runners.partitions import failover_max_s, heal_max_s
from protocol.names import QuorumMode


def play_shapes(processes: int, console: Console) -> bool:
    """True if every story ended as it was promised."""
    began = time.monotonic()
    stories = list(partition_play.all_shapes())
    played = all_played("shapes", _shape, stories, processes, console)
    wrong = [one for one in played if one.trouble]
    for one in wrong:
        console.print(f"{one.name}: {one.trouble}", markup=False, soft_wrap=True)
    most = max(partition_play.SIZES)
    sizes, promised = partition_play.SIZES, sum(one.is_promised for one in played)
    console.print(
        f"{len(played)} broken networks of {', '.join(map(str, sizes))} nodes in"
        f" {len(QuorumMode)} quorum modes, {promised} with a side that must run everything,"
        f" in {time.monotonic() - began:.0f} s; broken: {len(wrong) or 'none'}",
        highlight=False,
    )
    timing = partition_play.TIMING
    for mode in QuorumMode:
        of_mode = [one for one in played if f" {mode.value}:" in one.name]
        console.print(
            f"  {mode.value}: slowest failover {max(one.failed_over_s for one in of_mode):.1f} s"
            f" (at most {failover_max_s(timing, most, mode):.1f}), slowest to be well again"
            f" {max(one.healed_s for one in of_mode):.1f} s"
            f" (at most {heal_max_s(timing, most, mode):.1f})",
            highlight=False,
        )
    return not wrong


def _shape(story: tuple[Any, QuorumMode]) -> partition_play.Played:
    return partition_play.play(*story)
