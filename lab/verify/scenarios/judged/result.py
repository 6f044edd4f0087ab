"""The result of one chaos run: its schedule, verdict and statistics."""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from lab.verify.checker import finding
from lab.verify.checker.evidence import Evidence, overall_verdict
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.history import History
from lab.verify.scenarios.live_commands import SINGLE_WORD_COMMANDS
from protocol.names import Outcome

NO_FAULT = "recovery, because no fault took effect"
ACTIVITY = "the run"

UNHEALTHY = "not healthy"
"""The prefix of a liveness failure, as opposed to a violated safety invariant."""

REFUSED = Outcome.REFUSED.value


@dataclass(frozen=True, slots=True)
class RunStats:
    """Statistics of one or more runs. The tuples hold one sample per measurement, in seconds."""

    commands: Counter[str] = field(default_factory=Counter)
    """The number of commands, by `_count_key`."""

    outcomes: Counter[str] = field(default_factory=Counter)
    """The outcomes of migrations that started."""

    causes: Counter[str] = field(default_factory=Counter)
    """The reasons of migrations that did not complete, normalized by `normalize_reason`."""

    blackouts_s: tuple[float, ...] = ()
    failovers_s: tuple[float, ...] = ()
    """The time from the loss of a guest to its restart."""

    settled_s: tuple[float, ...] = ()
    """The time from healing the last fault until the cluster was healthy."""

    def __add__(self, other: "RunStats") -> "RunStats":
        return RunStats(
            self.commands + other.commands,
            self.outcomes + other.outcomes,
            self.causes + other.causes,
            self.blackouts_s + other.blackouts_s,
            self.failovers_s + other.failovers_s,
            self.settled_s + other.settled_s,
        )


def compute_stats(history: History, settled_s: float) -> RunStats:
    started = [attempt for attempt in history.attempts if attempt["outcome"] not in (None, REFUSED)]
    completed = [attempt for attempt in started if attempt["outcome"] == Outcome.COMPLETED.value]
    return RunStats(
        Counter(_count_key(command.text) for command in history.commands),
        Counter(outcome for attempt in started if (outcome := attempt["outcome"])),
        Counter(
            normalize_reason(attempt["reason"]) for attempt in started if attempt not in completed
        ),
        tuple(attempt["blackout_s"] for attempt in completed if attempt["blackout_s"] is not None),
        tuple(
            stop.length_s
            for stop in history.disruptions
            if stop.kind == "restart" and stop.cause != "stop"
        ),
        (settled_s,),
    )


def _count_key(text: str) -> str:
    """Return the key under which `hvlab chaos --json` counts a command."""
    verb, *arguments = text.split()
    if verb == "run":
        return " ".join(arguments[: 1 if arguments[0] in SINGLE_WORD_COMMANDS else 2])
    if verb == "fault":
        return arguments[0]
    return verb


def normalize_reason(reason: str) -> str:
    """Reduce a reason to its first clause without names and numbers, so that equal causes group."""
    first = re.split(r"[.:;]( |$)", reason)[0]
    first = re.sub(r"\b(source|target) node node\d+(-\d+)?\b", r"the \1", first)
    general = re.sub(
        r"\b([Nn]ode )?node\d+(-\d+)?\b", "a node", re.sub(r"\bvm\d+\b", "the VM", first)
    )
    return re.sub(r"\b\d+(\.\d+)?\b", "N", general) or "no reason given"


def join_reasons(reasons: Iterable[str]) -> str:
    """Join reasons into one line, with only the first of each kind."""
    by_kind: dict[str, list[str]] = {}
    for reason in reasons:
        by_kind.setdefault(normalize_reason(reason), []).append(reason)
    return "; ".join(
        f"{first} (and {len(more)} more of this kind)" if more else first
        for first, *more in by_kind.values()
    )


def activity_evidence(count: int) -> Evidence:
    """A run in which no fault took effect and no operation succeeded shows nothing."""
    return Evidence(subject=ACTIVITY, examined=count, unit="faults and operations")


@dataclass(frozen=True, slots=True)
class ChaosResult:
    """One run, from its first VM until all faults had healed.

    The failure text is empty if it passed.
    """

    seed: int
    fabric: str
    schedule: str
    """A script of the commands that ran, with their times."""

    duration_s: float = 0.0
    failure: str = ""
    inconclusive_reason: str = ""
    """What casts doubt on the run, apart from a lack of evidence."""

    stats: RunStats = field(default_factory=RunStats)
    log: tuple[str, ...] = ()
    history: History | None = None
    """Of a live run that has ended."""

    ineffective: tuple[tuple[str, str], ...] = ()
    """Each fault that hit nothing and each command that was refused, with the reason."""

    evidence: tuple[Evidence, ...] = ()
    """What a pass rests on."""

    checked: tuple[Evidence, ...] = ()
    """What the checker of invariants has examined. A fault may destroy some of its evidence."""

    unchecked: tuple[str, ...] = ()
    """What the summary names as not checked, although the run can pass without it."""

    @property
    def verdict(self) -> Verdict:
        on_evidence = overall_verdict(self.evidence)
        if self.failure or on_evidence is finding.Verdict.VIOLATED:
            return Verdict.FAIL
        is_shown = on_evidence is finding.Verdict.HOLDS and not self.inconclusive_reason
        return Verdict.PASS if is_shown else Verdict.INCONCLUSIVE

    @property
    def doubt(self) -> str:
        """Why the run is inconclusive, if it is."""
        if self.inconclusive_reason or self.verdict is not Verdict.INCONCLUSIVE:
            return self.inconclusive_reason
        gaps = (f"{each.subject}: {each.reason}" for each in self.evidence if each.reason)
        return "; ".join(gaps) or "nothing was examined"

    @property
    def fingerprint(self) -> str:
        return ""
