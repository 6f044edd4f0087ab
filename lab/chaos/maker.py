"""The chaos generator: produces scenario lines from a seed and snapshots of the cluster.

It has no clock and performs no I/O. Its driver passes in the time and the cluster's state and
executes the returned lines, so the same generator serves simulated and live labs.
"""

import itertools
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

from lab.chaos.deeds import COORDINATOR, FAULTS, ORDERS, SAN, WITNESS, Deed
from lab.chaos.seen import Move, Seen
from lab.topology.parts import WITNESS_OF

AT_A_STEP = 0.6
"""The fraction of faults that wait for a migration step."""

LASTS_LEASES = ((0.05, 0.5), (0.5, 1.5), (1.5, 4.0), (4.0, 10.0))
"""Ranges of fault durations, in leases: too short to be detected, borderline, long and very
long.
"""

WAITS_LEASES = 8.0
"""How long a fault waits for its step before it is injected anyway."""

FAULT_EVERY_LEASES, ORDER_EVERY_LEASES = (0.5, 4.0), (0.2, 1.5)
TIDY_EVERY_LEASES = 4.0
HEALED_WITHIN_LEASES = 1.0


@dataclass(frozen=True, slots=True)
class Terms:
    """The lab's configuration and the duration of the run."""

    nodes: tuple[str, ...]
    mode: str
    lease_s: float
    lasts_s: float
    steps: tuple[str, ...]
    """The migration steps at which faults can be injected."""

    is_real: bool = False
    volumes: tuple[str, ...] = ()
    """The shared volumes on the SAN."""

    @property
    def has(self) -> frozenset[str]:
        """The values of `ChaosAction.needs` that this lab satisfies."""
        witness = (WITNESS,) if self.mode in WITNESS_OF else ()
        return frozenset(("", *witness, *((SAN,) if self.volumes else ())))


@dataclass(slots=True)
class Undoing:
    """A scheduled undo command, and the target that is out of service until it runs."""

    at_s: float
    words: str
    strikes: str


@dataclass(frozen=True, slots=True)
class Armed:
    """A fault that is waiting for a migration step."""

    deed: Deed
    step: str
    role: str
    until_s: float


class Maker:
    """Generates the commands of one run.

    Until `is_over`, call `due_lines` at `next_s`, and `step_lines` whenever a migration reaches a
    step.
    """

    def __init__(self, seed: int, terms: Terms) -> None:
        self._random, self._terms = Random(f"{seed}/chaos"), terms
        self._faults, self._orders = (
            [one for one in kind if one.needs in terms.has and (one.on_labs or not terms.is_real)]
            for kind in (FAULTS, ORDERS)
        )
        self._undoings: list[Undoing] = []
        self._armed: Armed | None = None
        self._met = set[tuple[int, str]]()
        self._fault_s = self._rest(FAULT_EVERY_LEASES, 2 * terms.lease_s)
        self._order_s = self._rest(ORDER_EVERY_LEASES, terms.lease_s)
        self._tidy_s = self._after(0.0, TIDY_EVERY_LEASES)
        self._ends = self.is_over = False
        self.healed_s = math.inf
        """When the last fault was healed."""

    def first(self) -> list[str]:
        """Return the lines that create the VMs: one per node, and a second one on the first
        node.
        """
        nodes = [*self._terms.nodes, self._terms.nodes[0]]
        return [f"0 vm vm{number} on {node}" for number, node in enumerate(nodes, 1)]

    @property
    def next_s(self) -> float:
        """When `due_lines` should next be called, rounded to milliseconds."""
        undoings = [one.at_s for one in self._undoings]
        more = [] if self._ends else [self._fault_s, self._order_s, self._terms.lasts_s]
        return min([*undoings, *more, self._tidy_s])

    def lines(self, at_s: float, seen: Seen) -> list[str]:
        """Return the lines that are due at `at_s`."""
        if at_s >= self._terms.lasts_s and not self._ends:
            self._begin_to_end(at_s)
        due = [one for one in self._undoings if one.at_s <= at_s]
        self._undoings = [one for one in self._undoings if one.at_s > at_s]
        said = [one.words for one in due]
        if self._ends and not self._undoings:
            self.healed_s = min(self.healed_s, at_s)
        if at_s >= self._tidy_s:
            self._tidy_s = self._after(at_s, TIDY_EVERY_LEASES)
            left = [*self._tidied(seen)]
            self.is_over = self._ends and not self._undoings and not said and not left
            said += left
        if not self._ends:
            if at_s >= self._order_s:
                self._order_s = self._rest(ORDER_EVERY_LEASES, at_s)
                said += self._do(self._chosen(self._orders), at_s, seen)
            if at_s >= self._fault_s:
                self._fault_s = self._rest(FAULT_EVERY_LEASES, at_s)
                said += self._fault(at_s, seen)
        return [f"{at_s:.3f} {words}" for words in said]

    def reached(self, at_s: float, seen: Seen) -> list[str]:
        """Return the armed fault if the migration has reached its step.

        Each step of an attempt counts once.
        """
        move, armed = seen.move, self._armed
        if move is None or (move.attempt, move.step) in self._met:
            return []
        self._met.add((move.attempt, move.step))
        if self._ends or armed is None or armed.step != move.step:
            return []
        self._armed = None
        struck = self._do(armed.deed, at_s, seen, self._victim(armed.role, move))
        return [f"when attempt {move.attempt} at {move.step}: {words}" for words in struck]

    # ---- random choices

    def _rest(self, leases: tuple[float, float], from_s: float) -> float:
        return self._after(from_s, self._random.uniform(*leases))

    def _after(self, from_s: float, leases: float) -> float:
        """Return a time after `from_s`, rounded to milliseconds so that it survives a round trip
        through a script.
        """
        return round(from_s + leases * self._terms.lease_s + 0.001, 3)

    def _chosen(self, deeds: Sequence[Deed]) -> Deed:
        return self._random.choices(deeds, [one.often for one in deeds])[0]

    def _fault(self, at_s: float, seen: Seen) -> list[str]:
        """Inject a fault now or arm it for a step.

        An armed fault that has timed out is injected now.
        """
        armed = self._armed
        if armed is not None:
            if at_s < armed.until_s:
                return []
            self._armed = None
            return self._do(armed.deed, at_s, seen)
        deed = self._chosen(self._faults)
        if self._random.random() >= AT_A_STEP:
            return self._do(deed, at_s, seen)
        role = self._random.choice(["source", "target", "other"])
        until_s = at_s + WAITS_LEASES * self._terms.lease_s
        self._armed = Armed(deed, self._random.choice(self._terms.steps), role, until_s)
        return []

    def _victim(self, role: str, move: Move) -> str:
        ends = {"source": move.source, "target": move.target}
        others = [node for node in self._terms.nodes if node not in ends.values()]
        return ends.get(role) or self._random.choice(others or [move.source])

    def _do(self, deed: Deed, at_s: float, seen: Seen, victim: str = "") -> list[str]:
        """Return the action's command and schedule its undo, or return nothing if it is not allowed
        now.
        """
        names = self._names(deed, seen, victim)
        if names is None or not self._may(deed, names, seen):
            return []
        does, undoes = deed.said(names)
        if undoes:
            lasts_leases = self._random.uniform(*self._random.choice(LASTS_LEASES))
            strikes = names.get(deed.strikes, deed.strikes)
            self._undoings.append(Undoing(self._after(at_s, lasts_leases), undoes, strikes))
        return [does]

    def _names(self, deed: Deed, seen: Seen, victim: str) -> dict[str, str] | None:
        """Choose values for the placeholders. Return None if the action has no possible target."""
        nodes, names = self._terms.nodes, dict[str, str]()
        if deed.does == "cancel":
            return names if seen.move is not None else None
        if "VM" in deed.does:
            if not seen.owners:
                return None
            names["VM"] = self._random.choice(sorted(seen.owners))
        if "VOLUME" in deed.does:
            names["VOLUME"] = self._random.choice(self._terms.volumes)
        owner = seen.owners.get(names.get("VM", ""), "")
        names["NODE"] = victim or self._random.choice([one for one in nodes if one != owner])
        names["PEER"] = self._random.choice([one for one in nodes if one != names["NODE"]])
        return names

    # ---- the fault budget

    def _may(self, deed: Deed, names: dict[str, str], seen: Seen) -> bool:
        """Return whether the target has no fault yet, and the remaining voters would keep
        quorum.
        """
        if not deed.strikes:
            return True
        strikes = names.get(deed.strikes, deed.strikes)
        away = {one.strikes for one in self._undoings}
        if strikes in away or (SAN in deed.does.split() and self._hurts_san):
            return False
        if strikes in (COORDINATOR, SAN):
            return True
        return has_quorum(self._terms, away | {strikes}, seen)

    @property
    def _hurts_san(self) -> bool:
        """Whether a SAN fault is active. A paused or killed SAN cannot be told to cut a path."""
        return any(SAN in one.words.split() for one in self._undoings)

    # ---- winding down

    def _begin_to_end(self, at_s: float) -> None:
        """Stop injecting faults, and heal the active ones soon and in random order."""
        self._ends, self._armed = True, None
        for one in self._undoings:
            one.at_s = min(one.at_s, self._rest((0.0, HEALED_WITHIN_LEASES), at_s))
        self._tidy_s = self._after(at_s, 2 * HEALED_WITHIN_LEASES)

    def _tidied(self, seen: Seen) -> Iterator[str]:
        """Yield commands that repeat refused undo commands and start VMs that are off."""
        pending = {one.words for one in self._undoings}
        words = itertools.chain(
            (f"start-node {node}" for node in seen.stopped),
            (f"resume {node}" for node in seen.paused),
            (f"direct {volume}" for volume in seen.redirected),
            (f"start {vm}" for vm in seen.off if not self._ends),
        )
        yield from (one for one in words if one not in pending)


def has_quorum(terms: Terms, away: set[str], seen: Seen) -> bool:
    """Return whether the members outside `away`, with the witness, hold a majority of the votes."""
    left = [node for node in terms.nodes if node in seen.members and node not in away]
    if terms.mode == "DiskOnly":
        return bool(left) and WITNESS not in away
    has_witness = terms.mode in WITNESS_OF
    votes = len(left) + (has_witness and WITNESS not in away)
    return 2 * votes > len(terms.nodes) + has_witness
