"""Which of a script's cases a rehearsal runs, and why it leaves out the others."""

import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from cli.errors import UsageError
from protocol.units import plural
from windows.rehearsal.faults.case import Case, NotTried, file_name
from windows.rehearsal.faults.kinds import KINDS
from windows.rehearsal.plan import plan_nights
from windows.rehearsal.results import CLEAN
from windows.rehearsal.run import Run


@dataclass(frozen=True, slots=True)
class Shard:
    """One of `count` parts of the cases, counted from 1."""

    number: int = 1
    count: int = 1

    @classmethod
    def parse(cls, text: str) -> "Shard":
        match = re.fullmatch(r"([0-9]{1,4})/([0-9]{1,4})", text)
        if match is None or not 1 <= int(match[1]) <= int(match[2]):
            raise UsageError(
                f"invalid --shard {text!r}: expected I/N with I from 1 to N, as in 2/4"
            )
        return cls(int(match[1]), int(match[2]))

    def has(self, case: Case) -> bool:
        """Each shard has its own clean run, so only the fault and the script's text may decide.

        The node, the VM, the pass of a loop and the other cases can differ between those runs.
        """
        call = case.call
        place = "" if call is None else f"{file_name(call)}:{call.line}:{call.cmdlet}"
        position = zlib.crc32(place.encode(errors="replace")) + KINDS.index(case.family())
        return position % self.count == self.number - 1

    def __str__(self) -> str:
        return f"{self.number}/{self.count}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """What the user has asked for."""

    names: Sequence[str] = ()
    every_call: bool = False
    cases_max: int
    shard: Shard = Shard()

    def choose(self, clean: Run, later: Run | None = None) -> "Agenda":
        planned = plan_nights(clean, later, every_call=self.every_call)
        fitting = [case for case in planned if not case.is_follow_up]
        return Agenda(self, self._named(clean, later, fitting) if self.names else fitting)

    def _named(self, clean: Run, later: Run | None, usual: Sequence[Case]) -> list[Case]:
        every = plan_nights(clean, later, every_call=True)
        known = {case.name.lower(): case for case in every}
        names = [name for name in self.names if name.lower() != CLEAN]
        for name in names:
            if name.lower() not in known:
                choices = ", ".join(case.name for case in usual)
                raise UsageError(f"the script has no case {name!r}: choose from {choices}")
        named = [known[name.lower()] for name in names]
        return list({case.name: case for case in named}.values())


class Agenda:
    """The cases of one rehearsal. It grows when a run shows that a further case fits."""

    def __init__(self, selection: Selection, wanted: Sequence[Case]) -> None:
        self._selection = selection
        self._families = {case.family() for case in wanted}
        own = [case for case in wanted if selection.shard.has(case)]
        self._in_other_shards = len(wanted) - len(own)
        self.cases = own[: selection.cases_max]
        self._beyond_limit = own[selection.cases_max :]
        self._started = 0
        self._without_result: list[NotTried] = []

    @property
    def total(self) -> int:
        """How many results there will be, as far as is known."""
        return len(self.cases) - len(self._without_result)

    def take(self) -> Iterator[Case]:
        """Yield the cases that no other worker has taken."""
        while self._started < len(self.cases):
            self._started += 1
            yield self.cases[self._started - 1]

    def follow_up(self, clean: Run, case: Case, run: Run) -> None:
        """Add the cases that fit what the script did in a run. They belong to that run's shard."""
        if self._selection.names:
            return
        for fitting in case.follow_ups(clean, run):
            later = replace(fitting, earlier_nights=case.earlier_nights)
            self._families.add(later.family())
            has_room = len(self.cases) < self._selection.cases_max
            (self.cases if has_room else self._beyond_limit).append(later)

    def drop(self, case: Case, reason: str) -> None:
        """Count a case as not tried, because the user has accepted that it gives no result."""
        self._without_result.append(NotTried(case.name, reason))

    @property
    def is_whole(self) -> bool:
        """Whether neither a choice of the user nor a limit has left out a case."""
        return not (self._selection.names or self._in_other_shards or self._beyond_limit)

    @property
    def problem(self) -> str:
        """Why the rehearsal cannot pass, or ""."""
        if not self._beyond_limit:
            return ""
        total = len(self.cases) + len(self._beyond_limit)
        return f"only {len(self.cases)} of {total} cases ran: raise --max-cases"

    @property
    def not_tried(self) -> list[NotTried]:
        """The faults and cases that were left out. It is complete once all cases have run."""
        selection = self._selection
        left_out = list(self._without_result)
        if selection.names:
            left_out.append(NotTried("all other cases", "--case was given"))
        else:
            # A follow-up may fit in another shard, or after a case that did not run.
            left_out += [
                NotTried(kind.fault, kind.unfit)
                for kind in KINDS
                if kind.family() not in self._families and (self.is_whole or not kind.is_follow_up)
            ]
        if self._beyond_limit:
            count = plural(len(self._beyond_limit), "more case")
            left_out.append(NotTried(count, "raise --max-cases"))
        if self._in_other_shards:
            count = plural(self._in_other_shards, "more case")
            left_out.append(NotTried(count, f"this is shard {selection.shard}"))
        return left_out
