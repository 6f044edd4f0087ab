"""Chooses the cases of a rehearsal from its clean run."""

import enum
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from hvlab.calls import Call
from lab.rehearsal.run import Run, is_about
from protocol.event_ids import EventId


class Fault(enum.StrEnum):
    """In the order in which the cases run: what most often happens on a real cluster is first."""

    MIGRATION_FAILS = "migration-fails"
    MIGRATION_CRAWLS = "migration-crawls"
    STAYS_DOWN = "stays-down"
    NODE_DOWN = "node-down"
    NODE_PAUSED = "node-paused"
    CALL_FAILS = "call-fails"
    REPLY_LOST = "reply-lost"
    TARGET_DIES = "target-dies"
    SOURCE_DIES = "source-dies"
    INTERRUPTED = "interrupted"


DESCRIPTIONS = {
    Fault.MIGRATION_FAILS: "live migrations fail from {call} on",
    Fault.MIGRATION_CRAWLS: "a live migration takes ten minutes after {call}",
    Fault.STAYS_DOWN: "{node} does not return from {call}",
    Fault.NODE_DOWN: "{node} is already down",
    Fault.NODE_PAUSED: "{node} is already paused",
    Fault.CALL_FAILS: "{call} fails",
    Fault.REPLY_LOST: "{call} takes effect, but its reply is lost",
    Fault.TARGET_DIES: "the target of a live migration dies during {call}",
    Fault.SOURCE_DIES: "the source of a live migration dies during {call}",
    Fault.INTERRUPTED: "the script is killed after {call}, and run again",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    fault: Fault
    call: Call | None = None
    """The call of the clean run that the fault is armed for. None if the fault is there at once."""

    nth: int = 1
    """Which call of that cmdlet on that line it is."""

    node: str = ""
    migration: int = 0
    """Which live migration of the run loses a node."""

    vm: str = ""
    """The VM whose migration is slow."""

    sent_bytes: int = 0
    """What that migration has sent in the clean run."""

    @property
    def name(self) -> str:
        if self.call is None:
            return f"{self.fault}@{self.node}"
        name = f"{self.fault}@{self.call.cmdlet}:{self.call.line}"
        return name if self.nth == 1 else f"{name}:{self.nth}"

    @property
    def description(self) -> str:
        call = ""
        if self.call is not None:
            repetition = "" if self.nth == 1 else f", call {self.nth}"
            call = f"{self.call.cmdlet} (line {self.call.line}{repetition})"
        return DESCRIPTIONS[self.fault].format(call=call or "its restart", node=self.node)


def plan_cases(clean: Run, *, every_call: bool = False) -> list[Case]:
    """Return each fault that fits each changing call. A line counts once, unless `every_call`."""
    cases: dict[object, Case] = {}
    counts = Counter[tuple[str, int]]()
    for call in clean.calls:
        counts[call.cmdlet, call.line] += 1
        if call.changes and call.result != "failed":
            for case in _cases_at(clean, call, nth=counts[call.cmdlet, call.line]):
                key = case.name if every_call else (case.fault, call.script, call.line, call.cmdlet)
                cases.setdefault(key, case)
    planned = [*cases.values(), *_cases_at_start(clean, every_node=every_call)]
    return sorted(planned, key=lambda case: list(Fault).index(case.fault))


def _cases_at(clean: Run, call: Call, nth: int) -> Iterator[Case]:
    for fault in (Fault.CALL_FAILS, Fault.REPLY_LOST, Fault.INTERRUPTED):
        yield Case(fault=fault, call=call, nth=nth)
    for node in _restarted_by(call):
        yield Case(fault=Fault.STAYS_DOWN, call=call, nth=nth, node=node)
    commits = clean.events_of(EventId.MIGRATION_COMMITTED)
    targets = {event["attempt"]: event["node"] for event in commits}
    for number, event in enumerate(clean.events_of(EventId.MIGRATION_STARTED), start=1):
        if clean.cause_of(event) is call:
            yield Case(fault=Fault.MIGRATION_FAILS, call=call, nth=nth)
            yield Case(
                fault=Fault.MIGRATION_CRAWLS,
                call=call,
                nth=nth,
                vm=event["vm"],
                sent_bytes=clean.sent_bytes.get(event["attempt"], 0),
            )
            # A script cannot be blamed for what follows the death of its own machine.
            is_own = targets.get(event["attempt"]) == call.node
            death = Fault.SOURCE_DIES if is_own else Fault.TARGET_DIES
            yield Case(fault=death, call=call, nth=nth, migration=number)


def _restarted_by(call: Call) -> list[str]:
    return [node for node in call.nodes if f"POWER /nodes/{node}/restart" in call.writes]


def _cases_at_start(clean: Run, *, every_node: bool) -> Iterator[Case]:
    """Take away a node that the script relies on, preferably one that it does not work on."""
    named = {node for node in clean.before.nodes for call in clean.changes if is_about(call, node)}
    targets = {event["node"] for event in clean.events_of(EventId.MIGRATION_COMMITTED)}
    running = [name for name, node in clean.before.nodes.items() if node.is_up]
    nodes = sorted(reversed(running), key=lambda node: (node in named, node not in targets))
    own_node = clean.calls[0].node if clean.calls else ""
    restarted = {node for call in clean.changes for node in _restarted_by(call)}
    candidates = {
        Fault.NODE_DOWN: [node for node in nodes if node != own_node],
        Fault.NODE_PAUSED: [node for node in nodes if not clean.before.nodes[node].is_paused],
        # These were restarted by a program such as shutdown.exe, which the call log does not show.
        Fault.STAYS_DOWN: [
            node for node in running if was_restarted(clean, node) and node not in restarted
        ],
    }
    for fault, fitting in candidates.items():
        for node in fitting if every_node else fitting[:1]:
            yield Case(fault=fault, node=node)


def was_restarted(run: Run, node: str) -> bool:
    before, after = run.before.nodes.get(node), run.after.nodes.get(node)
    return before is not None and after is not None and after.boot not in ("", before.boot)
