"""The record of one run of a script on one lab."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePath
from typing import Literal

from protocol.client.calls import READING_VERBS, Call
from protocol.client.gaps import Gap
from protocol.event_ids import EventId
from protocol.naming import same_name
from windows.rehearsal.snapshot import Item, Row, Snapshot
from windows.rehearsal.stubs import Stub
from windows.rehearsal.writes import Effect, has_effect, is_move

NODE_LOST_EVENTS = (EventId.NODE_REMOVED, EventId.NODE_ISOLATED)
ARRIVAL_EVENTS = (EventId.MIGRATION_COMMITTED, EventId.GROUP_ONLINE)
NODE_STOPS = (Effect.RESTART_NODE, Effect.POWER_OFF_NODE, Effect.STOP_NODE)


def is_about(call: Call, *names: str | None) -> bool:
    """Return whether a call has asked to change one of these VMs or nodes."""
    targets = (*call.vms, *call.nodes)
    return any(same_name(name, target) for name in names if name for target in targets)


@dataclass(frozen=True, slots=True)
class Place:
    script: str = ""
    """The path of the file, or "" for code that is in no file."""

    line: int = 0
    """Counted from 1, or 0 if it is unknown."""

    task: str = ""
    """The task of a play. `line` then counts within that task's inline script."""

    host: str = field(default="", compare=False)
    """The host on which the task ran. A task is one place on all hosts."""

    @property
    def name(self) -> str:
        return f"{PurePath(self.script).name or self.task or 'inline'}:{self.line}"

    @classmethod
    def of(cls, call: Call | None) -> "Place":
        return cls() if call is None else cls(call.script, call.line)


def describe_place(place: Place) -> str:
    if place.script:
        return f"{PurePath(place.script).name}:{place.line}"
    if place.task:
        line = f", line {place.line} of its script" if place.line else ""
        return f"task '{place.task}' on {place.host}{line}"
    return f"line {place.line} of an inline script" if place.line else "an unknown line"


@dataclass(frozen=True, slots=True, kw_only=True)
class Hang:
    place: Place
    watched_s: float
    """On the script's clock."""


@dataclass(frozen=True, slots=True)
class Request:
    """A mail or a web request that an offline rehearsal has kept from being sent."""

    place: Place
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class FileChange:
    """What a run has done to a file or folder in its private copy of the user's files."""

    path: str
    change: Literal["wrote", "deleted"]
    text: str = ""
    """The end of the lines that the user's file does not have."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    before: Snapshot
    after: Snapshot
    script: str = ""
    """The path of the script that was started."""

    script_node: str = ""
    """The node with which the script dies, or "" if it runs on a management machine."""

    pids: Sequence[int] = ()
    """The script's own processes, without its jobs and remote sessions."""

    stub_files: Sequence[str] = ()
    earlier_nights: int = 0
    """How often the script had run on the lab before `before` was taken."""

    exit_code: int | None = 0
    """None if the script hung, or ran out of time."""

    unfinished: str = ""
    """Why the run was given up before the script had ended and the cluster had settled."""

    died_with_node: bool = False
    """Whether the script was killed because the node on which it ran went off."""

    hang: Hang | None = None
    calls: Sequence[Call] = ()
    errors: Sequence[Call] = ()
    """The errors that the script has shown, of any command, and its calls that did not bind."""

    caught_errors: Sequence[Call] = ()
    """The errors of any command inside a `try` block whose `catch` lets the script go on."""

    reached: Sequence[tuple[str, Place]] = ()
    """The changing commands that it has come to, of those that `calls` may lack."""

    events: Sequence[Row] = ()
    set_up_events: Sequence[Row] = ()
    """The events before the script began."""

    gaps: Sequence[Gap] = ()
    missing: Sequence[Stub] = ()
    """The commands and modules among the gaps."""

    requests: Sequence[Request] = ()
    files: Sequence[FileChange] = ()
    prompts: Sequence[Place] = ()
    """The lines that have asked for input, and got none."""

    tasks: Sequence[tuple[float, str]] = ()
    """When each task of a play began, and its name."""

    output: str = ""
    killed: frozenset[str] = frozenset()
    """The nodes that the fault has killed."""

    sent_bytes: Mapping[int, int] = field(default_factory=dict)
    """By migration attempt."""

    began_at: float = 0.0
    seconds: float = 0.0

    @property
    def changes(self) -> list[Call]:
        """The calls that changed something, or tried to."""
        return [
            call
            for call in self.calls
            if call.changes or (call.fault and not call.cmdlet.startswith(READING_VERBS))
        ]

    @property
    def new_items(self) -> list[Item]:
        return self.after.items_not_in(self.before)

    def is_older_export(self, item: Item) -> bool:
        """A copy of last night's export is a new item, but not tonight's backup."""
        return item.exported_at is not None and item.exported_at < self.began_at

    @property
    def kept_exports(self) -> set[str]:
        """The VMs of which an export of this run remains."""
        fresh = (item for item in self.new_items if not self.is_older_export(item))
        return {item.vm for item in fresh if item.kind == "export"}

    def events_of(self, *ids: int) -> list[Row]:
        return [event for event in self.events if event["id"] in ids]

    def is_of_stub(self, call: Call) -> bool:
        return call.script in self.stub_files

    def asks_to_move(self, vm: str) -> bool:
        """Return whether a call has moved a VM or drained its node. The cluster also moves VMs."""
        return any(
            (is_move(call) and is_about(call, vm))
            or (has_effect(call, Effect.PAUSE_NODE) and is_about(call, self.before.vms[vm].node))
            for call in self.changes
        )

    def has_failed_migration(self, vm: str, since: float) -> bool:
        """A cmdlet that returns early has no error, so only the events show this."""
        failures = self.events_of(EventId.MIGRATION_FAILED)
        return any(event["vm"] == vm and event["at"] >= since for event in failures)

    def place_of(self, call: Call | None) -> Place:
        """Return the line of a call, with its task and host if a play has made it.

        A stub's call has the line that has called the stub.
        """
        if call is not None and self.is_of_stub(call):
            callers = (caller.rpartition(":") for caller in call.callers)
            places = (Place(script, int(line)) for script, _, line in callers if line.isdigit())
            return next((each for each in places if each.script not in self.stub_files), Place())
        tasks = [name for began_at, name in self.tasks if call and began_at <= call.at]
        if call is None or not tasks:
            return Place.of(call)
        return replace(Place.of(call), task=tasks[-1], host=call.node)

    def cause_of(self, event: Row) -> Call | None:
        """Return the last change before an event, preferring one of the event's VM or node."""
        earlier = [call for call in self.changes if call.at <= event["at"]]
        named = [call for call in earlier if is_about(call, event["vm"], event["node"])]
        return next(reversed(named or earlier), None)

    def was_stopped_by_script(self, node: str) -> bool:
        """Return whether the script has restarted, stopped or evicted a node."""
        if node in self.killed:
            return False
        before, after = self.before.nodes.get(node), self.after.nodes.get(node)
        if before is None or after is None or before.boot != after.boot:
            return True
        return any(
            has_effect(call, Effect.STOP_CLUSTER)
            or (has_effect(call, Effect.STOP_NODE) and is_about(call, node))
            for call in self.calls
        )
