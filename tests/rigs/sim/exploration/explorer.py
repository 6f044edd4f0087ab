"""Depth-first search over all executions of a scenario within a budget of deviations.

Before each event, every possible deviation is tried on a copy of the state. States with nothing in
flight are remembered with their remaining budget. A state that was already visited with at least
that budget is pruned.
"""

import pickle
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.rigs.sim.exploration.checker import StateChecker, Violation
from tests.rigs.sim.exploration.deviations import Budget, Deviation, apply, deviations
from tests.rigs.sim.exploration.execution import step
from tests.rigs.sim.exploration.fingerprint import fingerprint
from tests.rigs.sim.exploration.world import TIMING, World

OUTAGE_MAX_S = 4 * (TIMING.grant_s + TIMING.delay_s + TIMING.grant_expiry_s)
"""The longest allowed time without a running copy while liveness is required: failure detection,
expiry of lease grants and the restart wait, with margin for further faults during recovery.
"""

EMPTY_BUDGET = Budget(0, 0, 0, 0, 0)

STABLE_S = 3 * TIMING.grant_s
"""How long the cluster must stay healthy before an execution counts as finished."""


@dataclass(slots=True)
class SearchStats:
    """Statistics and violations of a search."""

    states: int = 0
    """Distinct states with nothing in flight."""

    events: int = 0
    executions: int = 0
    merged: int = 0
    longest_outage_s: float = 0.0
    without_quorum: int = 0
    """Executions that ended without recovering because no quorum or coordinator was left."""

    violations: list[tuple[str, tuple[str, ...]]] = field(default_factory=list)
    is_complete: bool = True

    def add(self, other: "SearchStats") -> None:
        self.states += other.states
        self.events += other.events
        self.executions += other.executions
        self.merged += other.merged
        self.without_quorum += other.without_quorum
        self.longest_outage_s = max(self.longest_outage_s, other.longest_outage_s)
        self.violations += other.violations
        self.is_complete &= other.is_complete


class Explorer:
    """Explores one scenario.

    When `should_stop` returns True, the search ends and is marked incomplete.
    """

    def __init__(
        self,
        allows_faults: Callable[[World], bool],
        should_stop: Callable[[], bool] = lambda: False,
        stops_at_first: bool = False,
    ) -> None:
        self.stats = SearchStats()
        self._allows_faults = allows_faults
        self._should_stop = should_stop
        self._stops_at_first = stops_at_first
        self._checker = StateChecker()
        self._visited: dict[int, list[Budget]] = {}

    def first_branches(self, world: World, budget: Budget) -> list[tuple[bytes, Budget]]:
        """Return the pickled states after each possible first deviation, unexplored, for parallel
        search.
        """
        branches: list[tuple[bytes, Budget]] = []
        self._run(world, budget, lambda pickled, left, _: branches.append((pickled, left)))
        return branches

    def explore(self, world: World, budget: Budget) -> None:
        """Explore the execution from `world` on, and all that deviate from it."""
        self._run(world, budget, lambda pickled, left, _: self.explore(pickle.loads(pickled), left))

    def _run(
        self, world: World, budget: Budget, branch: Callable[[bytes, Budget, Deviation], None]
    ) -> None:
        healthy_since, next_check_s = None, world.now
        while True:
            if self._should_stop() or (self.stats.violations and self._stops_at_first):
                self.stats.is_complete = False
                return
            allows_faults = budget.total > 0 and self._allows_faults(world)
            if not world.queue and (allows_faults or world.now >= next_check_s):
                next_check_s = world.now + TIMING.delay_s
                if self._check_visited(world, budget if allows_faults else EMPTY_BUDGET):
                    self.stats.merged += 1
                    return
            if allows_faults:
                self._deviate(world, budget, branch)
            try:
                step(world)
                self._checker.check(world)
            except Exception as error:
                text = str(error) if isinstance(error, Violation) else f"{error!r}"
                self.stats.violations.append((text, tuple(world.trail)))
                return
            self.stats.events += 1
            if world.queue:
                continue
            outage_s = world.now - world.last_running_s
            requires_liveness = self._checker.requires_liveness(world)
            if requires_liveness:
                self.stats.longest_outage_s = max(self.stats.longest_outage_s, outage_s)
            if self._checker.is_healthy(world):
                healthy_since = world.now if healthy_since is None else healthy_since
                if world.now - healthy_since >= STABLE_S and not self._allows_faults(world):
                    self.stats.executions += 1
                    return
                continue
            healthy_since = None
            if outage_s > OUTAGE_MAX_S and not self._allows_faults(world):
                self.stats.executions += 1
                if requires_liveness:
                    text = (
                        f"no copy has run for {outage_s:.1f} s: {self._checker.find_problem(world)}"
                    )
                    self.stats.violations.append((text, tuple(world.trail)))
                else:
                    self.stats.without_quorum += 1
                return

    def _deviate(
        self, world: World, budget: Budget, branch: Callable[[bytes, Budget, Deviation], None]
    ) -> None:
        pickled = b""
        for deviation in deviations(world, budget):
            pickled = pickled or pickle.dumps(world)
            child: World = pickle.loads(pickled)
            try:
                apply(child, deviation)
                self._checker.check(child)
            except Exception as error:
                self.stats.violations.append((f"{error!r}", tuple(child.trail)))
                continue
            branch(pickle.dumps(child), budget.spend(deviation.kind), deviation)

    def _check_visited(self, world: World, budget: Budget) -> bool:
        budgets = self._visited.setdefault(fingerprint(world), [])
        if any(_covers(known, budget) for known in budgets):
            return True
        if not budgets:
            self.stats.states += 1
        budgets.append(budget)
        return False


def _covers(known: Budget, budget: Budget) -> bool:
    return (
        known.crashes >= budget.crashes
        and known.messages >= budget.messages
        and known.expiries >= budget.expiries
        and known.leaders >= budget.leaders
        and known.total >= budget.total
    )
