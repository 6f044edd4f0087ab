"""The record of one run of a script on one lab."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hvlab.calls import Call
from hvlab.gaps import Gap
from lab.rehearsal.snapshot import Row, Snapshot
from protocol.naming import same_name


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

    @classmethod
    def of(cls, call: Call | None) -> "Place":
        return cls() if call is None else cls(call.script, call.line)


@dataclass(frozen=True, slots=True, kw_only=True)
class Hang:
    place: Place
    watched_s: float
    """On the script's clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    before: Snapshot
    after: Snapshot
    exit_code: int | None = 0
    """None if the script hung."""

    hang: Hang | None = None
    calls: Sequence[Call] = ()
    events: Sequence[Row] = ()
    set_up_events: Sequence[Row] = ()
    """The events before the script began."""

    gaps: Sequence[Gap] = ()
    prompts: Sequence[Place] = ()
    """The lines that have asked for input, and got none."""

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
        return [call for call in self.calls if call.changes or call.fault]

    def events_of(self, *ids: int) -> list[Row]:
        return [event for event in self.events if event["id"] in ids]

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
        stops = (f"/nodes/{node}/stop".lower(), "/cluster/stop")
        return any(write.lower().endswith(stops) for call in self.calls for write in call.writes)
