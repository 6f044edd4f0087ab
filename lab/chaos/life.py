"""The result of one chaos run: its schedule, verdict and statistics."""

import re
from collections import Counter
from dataclasses import dataclass, field

from lab.scenarios.aliases import OLD_VERBS
from lab.scenarios.expectations import Verdict
from lab.scenarios.history import Break, History, breaks_of
from protocol.names import Outcome

NOT_WELL = "not healthy"
"""The prefix of a liveness failure, as opposed to a violated safety invariant."""

REFUSED = Outcome.REFUSED.value
ASKED_FOR_S = 5.0
"""A guest stops within this time after a stop command."""


@dataclass(frozen=True, slots=True)
class Tally:
    """Statistics of one or more runs. The tuples hold one sample per measurement, in seconds."""

    deeds: Counter[str] = field(default_factory=Counter)
    """The number of commands, by `_count_key`."""

    outcomes: Counter[str] = field(default_factory=Counter)
    """The outcomes of migrations that started."""

    causes: Counter[str] = field(default_factory=Counter)
    """The reasons of migrations that did not complete, normalized by `normalize_reason`."""

    blackouts_s: tuple[float, ...] = ()
    repairs_s: tuple[float, ...] = ()
    """The time from the loss of a guest to its restart."""

    settled_s: tuple[float, ...] = ()
    """The time from healing the last fault until the cluster was healthy."""

    def __add__(self, other: "Tally") -> "Tally":
        return Tally(
            self.deeds + other.deeds,
            self.outcomes + other.outcomes,
            self.causes + other.causes,
            self.blackouts_s + other.blackouts_s,
            self.repairs_s + other.repairs_s,
            self.settled_s + other.settled_s,
        )


def tally_of(history: History, settled_s: float) -> Tally:
    began = [one for one in history.attempts if one["outcome"] not in (None, REFUSED)]
    completed = [one for one in began if one["outcome"] == Outcome.COMPLETED.value]
    return Tally(
        Counter(_count_key(deed.words) for deed in history.deeds),
        Counter(one["outcome"] for one in began),
        Counter(cause(one["reason"]) for one in began if one not in completed),
        tuple(one["blackout_s"] for one in completed if one["blackout_s"] is not None),
        tuple(one.gap_s for one in breaks_of(history) if _was_lost(one, history)),
        (settled_s,),
    )


def _count_key(text: str) -> str:
    """Return the key under which `hvlab chaos --json` counts a command: its verb's old spelling."""
    verb, *arguments = text.split()
    if verb == "pause" and arguments in (["coordinator"], ["san"]):
        return "freeze"
    return next((old for old, new in OLD_VERBS.items() if new == verb), verb)


def _was_lost(one: Break, history: History) -> bool:
    """Return whether the guest restarted without having been stopped by a command."""
    since_s = one.before.ended_s - ASKED_FOR_S
    off = (f"stop {one.after.vm}", "stop-node")
    return one.is_restart and not any(
        deed.words.startswith(off) and since_s <= deed.at_s <= one.after.began_s
        for deed in history.deeds
    )


def cause(reason: str) -> str:
    """Reduce a reason to its first clause without names and numbers, so that equal causes group."""
    first = re.split(r"[.:;]( |$)", reason)[0]
    general = re.sub(
        r"\b([Nn]ode )?node\d+(-\d+)?\b", "a node", re.sub(r"\bvm\d+\b", "the VM", first)
    )
    return re.sub(r"\b\d+(\.\d+)?\b", "N", general) or "no reason given"


@dataclass(frozen=True, slots=True)
class Life:
    """One run, from its first VM until all faults had healed.

    The failure text is empty if it passed.
    """

    seed: int
    fabric: str
    schedule: str
    """A script of the commands that ran, with their times."""

    played_s: float = 0.0
    trouble: str = ""
    inconclusive_reason: str = ""
    """Why the run is inconclusive, if it is."""

    tally: Tally = field(default_factory=Tally)
    log: tuple[str, ...] = ()

    @property
    def is_conclusive(self) -> bool:
        return not self.inconclusive_reason

    @property
    def vague(self) -> str:
        """The explanation that `SeedReport` shows for an inconclusive run."""
        return self.inconclusive_reason

    @property
    def verdict(self) -> Verdict:
        if self.trouble:
            return Verdict.FAIL
        return Verdict.INCONCLUSIVE if self.inconclusive_reason else Verdict.PASS

    @property
    def settled_s(self) -> float:
        return max(self.tally.settled_s, default=0.0)

    @property
    def fingerprint(self) -> str:
        return ""
