"""The base class of a rehearsal's faults. An instance is one case: a fault at one place."""

import abc
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PureWindowsPath
from typing import ClassVar, Self

from lab.faults.triggers import Trigger
from lab.topology.topology import Topology
from protocol.client.calls import Call
from protocol.event_ids import EventId
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.findings import Cure
from windows.rehearsal.history import describe_history
from windows.rehearsal.run import Run


def file_name(call: Call) -> str:
    """The folder is left out, because it may be a lab's or a temporary one."""
    return PureWindowsPath(call.script).name


@dataclass(frozen=True, slots=True, kw_only=True)
class Excuses:
    """What is the fault's doing, and so does not count against the script."""

    nodes: frozenset[str] = frozenset()
    """The fault has made them unusable. A script may rightly leave them alone."""

    vms: frozenset[str] = frozenset()
    """The fault has stopped or moved them."""

    items: frozenset[str] = frozenset()
    """The fault has created them. Each is the `str` of an `Item`."""

    cleanup: bool = False
    """Whether the fault defeats the very call that would undo the script's changes."""


@dataclass(frozen=True, slots=True)
class NotTried:
    fault: str
    """The name of a fault, or of one case."""

    reason: str


@dataclass(frozen=True, kw_only=True)
class Case(abc.ABC):
    fault: ClassVar[str]
    """The first part of a case's name."""

    summary: ClassVar[str]
    """What happens, with the placeholders {call} and {case}."""

    advice: ClassVar[str]
    """How a script guards against the fault."""

    unfit: ClassVar[str]
    """Why a script has no case of this fault."""

    is_follow_up: ClassVar[bool] = False
    """Whether a case runs only by name, or because another case's run has shown that it fits."""

    script_runs: ClassVar[int] = 1
    """How often the script is started on the case's lab. The fault is only in the first run."""

    cures: ClassVar[Mapping[Cure, Cure]] = {}
    """What cures a harm under this fault, in place of its usual cure."""

    call: Call | None = None
    """The call of the clean run that the fault is armed for. None if the fault is there at once."""

    nth: int = 1
    """Which call of that cmdlet on that line it is."""

    earlier_nights: int = 0
    """How often the script runs on the case's lab before the fault is armed."""

    file: str = ""
    """The name of the call's file, unless that is the script itself."""

    node: str = ""
    vm: str = ""

    # ---- where it fits

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        """Yield the cases for a call that has not failed in the clean run."""
        yield from ()

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        """Yield the cases that need no call, the most telling first."""
        yield from ()

    def follow_ups(self, clean: Run, run: Run) -> Iterator["Case"]:
        """Yield the cases that fit what the script did in this case's run."""
        yield from ()

    @classmethod
    def family(cls) -> type["Case"]:
        """Return the same class for faults between which the cluster's own choices decide."""
        return cls

    # ---- how it is armed

    @abc.abstractmethod
    async def arm(self, injector: Injector) -> None:
        """Called on a cluster at rest, before the script starts."""

    @property
    def trigger(self) -> Trigger | None:
        if self.call is None:
            return None
        call = self.call
        return Trigger(call.cmdlet, nth=self.nth, line=call.line, script=file_name(call))

    def adapt(self, topology: Topology) -> Topology:
        """Return the topology of the case's lab. Prefer `arm`: another topology costs time."""
        return topology

    @property
    def held_node(self) -> str:
        """The node whose boot the fault holds up. The cluster is at rest without it."""
        return ""

    @property
    def slow_vm(self) -> str:
        """The VM whose migration the fault slows. The script's sleeps are skipped meanwhile."""
        return ""

    # ---- whom it excuses

    def excuses(self, clean: Run, run: Run) -> Excuses:
        failures = run.events_of(EventId.RESOURCE_FAILED)
        vms = {
            *(name for name, vm in run.before.vms.items() if vm != clean.before.vms.get(name)),
            *(name for node in run.killed for name in run.before.vms_on(node)),
            *(event["vm"] for event in failures if event["node"] in run.killed),
        }
        return Excuses(nodes=run.killed, vms=frozenset(vms))

    def is_cause_of(self, call: Call) -> bool:
        """Return whether the fault of this case is why a call failed."""
        return bool(call.fault)

    def took_effect(self, call: Call) -> bool:
        """Return whether a call of this case's run has done its work."""
        return call.result != "failed"

    # ---- its description

    @property
    def name(self) -> str:
        if self.call is None:
            target = self.vm or self.node
            return f"{self.fault}@{target}" if target else self.fault
        line = f"{self.file}:{self.call.line}" if self.file else self.call.line
        name = f"{self.fault}@{self.call.cmdlet}:{line}"
        return name if self.nth == 1 else f"{name}:{self.nth}"

    @property
    def description(self) -> str:
        call = "its restart"
        if self.call is not None:
            repetition = "" if self.nth == 1 else f", call {self.nth}"
            line = f"{self.file}:{self.call.line}" if self.file else f"line {self.call.line}"
            call = f"{self.call.cmdlet} ({line}{repetition})"
        text = self.summary.format(call=call, case=self)
        return f"{text}, {describe_history(self.earlier_nights)}" if self.earlier_nights else text


def cases_at_calls(clean: Run, kinds: Sequence[type[Case]]) -> Iterator[tuple[Call, Case]]:
    """Yield each case of these kinds that fits a call of the script, with that call."""
    counts = Counter[tuple[str, str, int]]()
    own_lines = {(call.cmdlet, call.line) for call in clean.calls if call.script == clean.script}
    for call in clean.calls:
        file = file_name(call)
        counts[file, call.cmdlet, call.line] += 1
        nth = counts[file, call.cmdlet, call.line]
        if call.result == "failed" or clean.is_of_stub(call):
            continue
        if call.script == clean.script:
            file = ""
        elif not file and (call.cmdlet, call.line) in own_lines:
            file = "inline"
        for kind in kinds:
            for case in kind.at_call(clean, call):
                yield call, replace(case, nth=nth, file=file)
