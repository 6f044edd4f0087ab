"""`make explore`: explore scenarios with increasing bounds until the time limit."""

import argparse
import sys
import time
from collections.abc import Iterator
from dataclasses import replace

from rich.table import Table

from cli.io.terminal import Terminal
from tests.rigs.sim.exploration.deviations import Budget
from tests.rigs.sim.exploration.parallel import explore, find_scenario
from tests.rigs.sim.exploration.stories import SCENARIOS, Scenario


def explore_and_print(
    scenario: Scenario, bounds: Iterator[int], until_s: float, args: argparse.Namespace
) -> bool:
    """Explore one scenario and print a row for each bound.

    Return True if no invariant was violated.
    """
    console = Terminal()
    table = Table("deviations", "complete", "states", "executions", "events", "longest outage")
    table.title = f"{scenario.name}: {scenario.description}"
    violations: list[tuple[str, tuple[str, ...]]] = []
    for bound in bounds:
        budget = replace(Budget(total=bound), **dict.fromkeys(args.without, 0))
        stats = explore(scenario, budget, until_s, args.processes, console)
        table.add_row(
            str(bound),
            "yes" if stats.is_complete else "no, timed out",
            f"{stats.states:,}",
            f"{stats.executions + stats.merged:,}",
            f"{stats.events:,}",
            f"{stats.longest_outage_s:.1f} s",
        )
        violations += stats.violations
        if violations or not stats.is_complete:
            break
    console.print(table)
    for text, trail in violations[:5]:
        console.print(f"violation: {text}")
        for line in trail:
            console.print(f"    {line}")
    return not violations


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.rigs.sim.exploration.command",
        description="Explore every execution of a short scenario on the real cores, with "
        "crashes, frozen nodes, leader changes and lost, delayed or duplicated "
        "messages at every point.",
        epilog="example: %(prog)s --story hand-over --deviations 2 --minutes 10",
    )
    parser.add_argument(
        "--story", choices=[scenario.name for scenario in SCENARIOS], action="append"
    )
    parser.add_argument(
        "--deviations",
        type=int,
        default=6,
        help="maximum number of faults in one execution (default: 6)",
    )
    parser.add_argument(
        "--minutes", type=float, default=15.0, help="time limit for each scenario (default: 15)"
    )
    parser.add_argument(
        "--without",
        action="append",
        default=[],
        choices=["crashes", "messages", "expiries", "leaders"],
        help="exclude one kind of fault, to search deeper with the others",
    )
    parser.add_argument("--processes", type=int, default=2)
    args = parser.parse_args()
    if not 0 <= args.deviations <= 6 or args.minutes <= 0 or args.processes < 1:
        parser.error(
            "--deviations must be 0 to 6, --minutes greater than 0 and --processes at least 1"
        )
    passed = True
    for name in args.story or [scenario.name for scenario in SCENARIOS]:
        until_s = time.monotonic() + 60 * args.minutes
        passed &= explore_and_print(
            find_scenario(name), iter(range(args.deviations + 1)), until_s, args
        )
    return 0 if passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted before completion")
