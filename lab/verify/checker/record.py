"""The run record: one JSON object per line, each an observation of a lab.

The format is described in docs/internals/checker.md; field names are part of it. Times are seconds
on one clock, and `at` is when the fact occurred or was observed. Unknown values are null or
omitted.
"""

import dataclasses
import functools
import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Any, ClassVar, Literal, TypeVar

from pydantic import FailFast, Field, TypeAdapter, ValidationError

from protocol.json_text import DEPTH_MAX, is_too_deep

RECORD_BYTES_MAX = 2**30
LINE_CHARS_MAX = 2**20

Value = bool | int | float | str | Annotated[tuple[str, ...], Field(fail_fast=True)] | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Line:
    """A line of the record. `number` is its position, counted from 1, and is not written."""

    what: ClassVar[str] = ""
    at: float
    number: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Lab(Line):
    """The first line: the lab's name and timing.

    `late_s` is the maximum delay between a fact and its observation. `places` is the number of
    migration slots per node. The line is written again when these settings have changed.
    """

    what: ClassVar[str] = "lab"
    format: Literal[1] = 1
    name: str = ""
    late_s: float = 0.0
    delay_s: float = 1.0
    threshold: int = 5
    places: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Span:
    """An interval in which a copy ran without a break, by its worker's own timestamps.

    A copy's spans are numbered from 0, and a later line may extend one. `holds` names the holds
    that ended it. There are none if it goes on, or if the process froze or died.
    """

    number: int
    began_s: float
    ended_s: float
    holds: Annotated[tuple[str, ...], FailFast()] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Guest(Line):
    """One copy of a VM: its state (`does`), since when, and when it was last known to run.

    `stands` means paused. `until_s` is the end of its node's lease, `entries` the number of
    acknowledged ledger entries, and `slowed` the fraction by which a migration throttles it. `copy`
    is unique to this copy.
    """

    what: ClassVar[str] = "guest"
    vm: str
    copy: str
    node: str
    epoch: int
    does: Literal["runs", "stands", "gone"]
    since_s: float
    ran_s: float | None = None
    until_s: float = 0.0
    steps: int | None = None
    entries: int | None = None
    held: bool = False
    """A migration has paused the guest."""

    slowed: float = 0.0
    spans: Annotated[tuple[Span, ...] | None, FailFast()] = None
    """The last span of this copy's previous line, and all later ones."""

    booted: bool | None = None
    """This copy began with new memory, not with that of a migrated or saved guest."""

    frozen: bool | None = None
    starved_s: float | None = None
    """How long the worker and its QEMU have waited for a processor of the host, in total."""

    reports_ready: bool | None = None
    """Whether a Linux guest says when its ports listen. None for a guest that needs no boot."""

    ready_s: float | None = None
    """When they first listened in this copy."""

    reset_s: float | None = None
    """When the guest's latest reboot within this copy began."""

    rebooted_s: float | None = None
    """When it was ready after that."""

    disk_since_s: float | None = None
    """When the oldest unanswered disk request was submitted."""

    ended_by: Literal["guest", "agent"] | None = None
    """Who ended a copy that is gone. None if it crashed, or was killed from outside."""

    lost_data: str | None = None
    """The error of a workload that has ended because it found lost or torn data."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Owner(Line):
    """The owner of a VM or volume from now on, according to the store.

    `life` is its incarnation.
    """

    what: ClassVar[str] = "owner"
    kind: Literal["vm", "volume"]
    name: str
    node: str
    epoch: int
    life: str | None = None
    disk: str | None = None
    """The id of a volume's disk. Its name can change, and can go to another volume."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Leader(Line):
    """A coordinator leads in this term."""

    what: ClassVar[str] = "leader"
    name: str
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class View(Line):
    """The newest view.

    `holds` means committed; `votes` covers all configured nodes, members or not.
    """

    what: ClassVar[str] = "view"
    view: int
    members: Annotated[tuple[str, ...], FailFast()]
    holds: bool
    votes: Annotated[dict[str, int], FailFast()] = field(default_factory=dict)
    witness: str = ""
    witness_votes: int = 0
    forced: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Program(Line):
    """The state of a program's process and, for a node, the highest term and view on its disk."""

    what: ClassVar[str] = "program"
    name: str
    does: Literal["runs", "frozen", "gone"]
    term: int | None = None
    view: int | None = None
    lease_s: float | None = None
    """The length of a lease, by the cluster's timing on the node's disk."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness(Line):
    """The newest view stored in a witness."""

    what: ClassVar[str] = "witness"
    name: str
    view: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Wires(Line):
    """The number of active faults on links between programs, or to the store, the witness or the
    disks.
    """

    what: ClassVar[str] = "wires"
    hurt: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt(Line):
    """A migration attempt, written on every change. `ended_s` is when both nodes had cleaned up."""

    what: ClassVar[str] = "attempt"
    attempt: int
    vm: str
    source: str
    target: str
    decision: Literal["open", "committed", "aborted"]
    began_s: float
    ended_s: float | None = None
    network: str | None = None
    verified: bool | None = None
    post_copy: bool = False
    """The guest has resumed on the target, and fetches its pages from the source."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Networks(Line):
    """The networks enabled for live migration from now on, in order of preference."""

    what: ClassVar[str] = "networks"
    names: Annotated[tuple[str, ...], FailFast()]


@dataclass(frozen=True, slots=True, kw_only=True)
class Keys(Line):
    """All keys that are registered with a disk from now on."""

    what: ClassVar[str] = "keys"
    disk: str
    keys: Annotated[tuple[str, ...], FailFast()]
    nodes: Annotated[dict[str, str], FailFast()] = field(default_factory=dict)
    """The node of each key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Storage(Line):
    """The SAN's disks that hold a VM's virtual disks from now on."""

    what: ClassVar[str] = "storage"
    vm: str
    disks: Annotated[tuple[str, ...], FailFast()]
    has_home: bool = False
    """It has a folder for a saved state."""

    files: Annotated[dict[str, int], FailFast()] = field(default_factory=dict)
    """The path and the size of each virtual disk, in the order of their positions."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Write(Line):
    """A write that a disk accepted, in the disk's order.

    `epoch` is that of the VM or volume, as known to the writing incarnation `life`.
    """

    what: ClassVar[str] = "write"
    disk: str
    key: str
    life: str | None = None
    kind: Literal["vm", "volume"] | None = None
    name: str | None = None
    epoch: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Access(Line):
    """A guest's read or write of one block, numbered as the guest sees its disk.

    `value` identifies the content and is empty for zeros. `ended_s` is None if the access never
    completed.
    """

    what: ClassVar[str] = "access"
    vm: str
    copy: str
    block: int
    does: Literal["reads", "writes"]
    value: str
    began_s: float
    ended_s: float | None = None
    missed: int = 0
    """The number of this copy's accesses that went unobserved since the previous line."""

    repeats: bool = False
    """The guest may write a value that the block has had before, as a real file system does."""

    disk: int = 1
    """The position of the virtual disk among those of the VM."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadBack(Line):
    """What the recorder has found in the files of a virtual disk, between `began_s` and `at`."""

    what: ClassVar[str] = "read_back"
    vm: str
    disk: int = 1
    began_s: float
    values: Annotated[dict[int, str], FailFast()] = field(default_factory=dict)
    """By block, as in `Access`."""

    error: str | None = None
    """Why the files could not be read."""

    doubt: str | None = None
    """Why a wrong value or an error need not be a lost write."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Event(Line):
    """An entry of the event log, as `hvlab events --json` prints it. `what` may be omitted."""

    what: ClassVar[str] = "event"
    id: int
    term: int = 0
    node: str | None = None
    vm: str | None = None
    epoch: int | None = None
    attempt: int | None = None
    since: float | None = None
    move_type: str | None = None
    period_s: float | None = None
    exported_to: str | None = None
    imported_from: str | None = None
    export_id: str | None = None
    vhd: str | None = None
    copied_from: str | None = None
    renamed_from: str | None = None
    attached_disk: int | None = None
    detached_disk: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Status(Line):
    """What the API shows from now on: quorum, and the state of each node and VM by name.

    `has_quorum` is None while the API does not answer.
    """

    what: ClassVar[str] = "status"
    has_quorum: bool | None = None
    nodes: Annotated[dict[str, str], FailFast()] = field(default_factory=dict)
    vms: Annotated[dict[str, str], FailFast()] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory(Line):
    """How many pages of a copy the recorder has compared with what its guest must have written."""

    what: ClassVar[str] = "memory"
    vm: str
    copy: str
    node: str
    pages: int = 0
    wrong: int = 0
    first_wrong: int | None = None
    last_wrong: int | None = None
    doubt: str | None = None
    """Why none were compared."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outside(Line):
    """The record has what came from outside the cluster: faults, requests, settings and load."""

    what: ClassVar[str] = "outside"
    has_slow_links: bool = False
    """The topology has a link on which heartbeats can be lost without a fault."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault(Line):
    """An entry of the lab's list of faults, written again when it ends."""

    what: ClassVar[str] = "fault"
    id: int
    text: str
    began_s: float
    ended_s: float | None = None
    victims: Annotated[tuple[str, ...], FailFast()] = ()
    peers: Annotated[tuple[str, ...], FailFast()] = ()
    impact: Annotated[dict[str, int], FailFast()] = field(default_factory=dict)
    silences: bool = False
    """Its victims are out of the cluster altogether, and it does nothing else."""

    is_detected: bool = False
    """The lab has found its effect, and does not know who caused it."""

    @property
    def name(self) -> str:
        """`text` has the words of the fault's command line."""
        return self.text.partition(" ")[0]


@dataclass(frozen=True, slots=True, kw_only=True)
class Request(Line):
    """A write request to the API, written again with its reply."""

    what: ClassVar[str] = "request"
    id: str
    operation: str
    subject: str = ""
    options: Annotated[tuple[str, ...], FailFast()] = ()
    began_s: float
    ended_s: float | None = None
    is_refused: bool = False
    is_done: bool = False
    """Its reply reported success. One that is neither refused nor done may have had an effect."""

    path: str | None = None
    target: str | None = None
    size_bytes: int | None = None
    """For a command on a virtual disk: its file, the file that it writes, and its new size."""

    vm: str | None = None
    """The id of the VM that `subject` names. The checker fills it in."""

    cluster: str | None = None
    """The cluster that its path names, if it names one."""

    body: Annotated[dict[str, Value] | None, FailFast()] = field(default=None, hash=False)
    """The values that it gave, of those that the model needs. None of them is a secret."""

    @property
    def is_dry_run(self) -> bool:
        return "dry_run" in self.options or bool(self.body and self.body.get("dry_run"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown(Line):
    """The compared fields of an object, from the next reading on. It has none if it is gone."""

    what: ClassVar[str] = "shown"
    kind: str
    name: str
    fields: Annotated[dict[str, Value], FailFast()] = field(default_factory=dict)
    is_busy: bool = False
    """A job that may change them, or a move, has not ended."""

    owner: str | None = None
    is_online: bool = False
    """For a VM, the owner and the state of its group."""

    jobs: Annotated[dict[str, tuple[str, str]] | None, FailFast()] = None
    """A VM's latest job of each type, such as `move 2`, with its outcome and its subject."""

    applied: Annotated[dict[str, Value] | None, FailFast()] = None
    """What a worker or a file shows, by source and field, such as `worker memory_bytes`."""

    facts: Annotated[dict[str, Value], FailFast()] = field(default_factory=dict)
    """Its state, and what placement depends on beside its settings."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading(Line):
    """All objects were read between `began_s` and `at`. The changed ones precede this line."""

    what: ClassVar[str] = "reading"
    began_s: float
    continues: bool = False
    """The cluster has the database of the previous reading, and no request can have been missed."""

    kinds: Annotated[tuple[str, ...], FailFast()] = ()
    """The kinds of object that were read. Older records omit them, and have no disks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings(Line):
    """What decides, from now on, how a VM stops and whether it starts again."""

    what: ClassVar[str] = "settings"
    vm: str
    aliases: Annotated[tuple[str, ...], FailFast()] = ()
    """Its ids and the names of its resources."""

    volumes: Annotated[tuple[str, ...], FailFast()] = ()
    saves: bool = False
    """It is saved when its group goes offline."""

    drains_cold: bool = False
    starts_itself: bool = False
    starts_with_node: bool = False
    """It starts when its node does, even if it was off."""

    awaits_others: bool = False
    """It may wait for a preferred owner or for other groups."""

    restarts_allowed: int = 0
    """How many failures are certainly followed by a restart."""

    resiliency_s: float = 0.0
    is_wanted: bool = False
    is_off: bool = False
    """It has neither a guest nor a saved state."""

    is_silent: bool = False
    """Its guest's heartbeat has stopped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Load(Line):
    """The machine was overloaded from `since_s` until `at`."""

    what: ClassVar[str] = "load"
    since_s: float
    overload: str

    STALLED: ClassVar[str] = "a timer was"
    """How `overload` begins if the machine stood still. It is a part of the stored format."""

    @property
    def is_stalled(self) -> bool:
        return self.overload.startswith(self.STALLED)


@dataclass(frozen=True, slots=True, kw_only=True)
class End(Line):
    """The last line, which shows that recording ended normally."""

    what: ClassVar[str] = "end"
    writes_missing: bool | None = None
    """A part of the SAN's write log was deleted before the recorder read it."""

    lab_stopped: bool | None = None


LINES: tuple[type[Line], ...] = (
    *(Lab, Guest, Owner, Leader, View, Program, Witness, Wires),
    *(Attempt, Networks, Keys, Write, Access, Event, End, Status, Storage, ReadBack),
    *(Memory, Outside, Fault, Request, Settings, Load, Shown, Reading),
)
KINDS: dict[str, TypeAdapter[Line]] = {kind.what: TypeAdapter(kind) for kind in LINES}

L = TypeVar("L", bound=Line)
T = TypeVar("T")


class InvalidRecord(ValueError):
    """The input is not a valid record. The message names the line and the error."""


class Record:
    """The lines of a record, in order and indexed by type.

    Dry runs are left out, so that no rule takes one for a cause or an excuse.
    """

    def __init__(self, lines: Iterable[Line]) -> None:
        self.lines = tuple(
            line for line in lines if not (isinstance(line, Request) and line.is_dry_run)
        )
        self._by_type: defaultdict[type[Line], list[Any]] = defaultdict(list)
        copies: defaultdict[str, defaultdict[str, list[Guest]]]
        copies = defaultdict(lambda: defaultdict(list))
        self._by_vm: defaultdict[tuple[type[Line], str | None], list[Any]] = defaultdict(list)
        self._by_ids: dict[tuple[int, ...], list[Event]] = {}
        for line in self.lines:
            self._by_type[type(line)].append(line)
            if isinstance(line, Event | Access | Settings):
                self._by_vm[type(line), line.vm].append(line)
            if isinstance(line, Guest):
                copies[line.vm][line.copy].append(line)
        self.copies = {vm: list(seen.values()) for vm, seen in copies.items()}
        """For each VM, the lines of each of its copies."""

        self.derived: dict[object, Any] = {}
        """The results of the functions that are marked `once_per_record`."""

    def lines_of(self, kind: type[L]) -> Sequence[L]:
        return self._by_type[kind]

    def lines_about(self, vm: str, kind: type[L]) -> Sequence[L]:
        """Return the events, the accesses or the settings of one VM."""
        return self._by_vm[kind, vm]

    @functools.cached_property
    def lab(self) -> Lab:
        """The `lab` line, or defaults if there is none, as in a plain event log."""
        return next(iter(self.lines_of(Lab)), Lab(at=0.0))

    def events(self, *ids: int) -> list[Event]:
        """Return the events with these ids, in order. Rules ask again for each move or request."""
        if ids not in self._by_ids:
            self._by_ids[ids] = [event for event in self.lines_of(Event) if event.id in ids]
        return list(self._by_ids[ids])

    def view_at(self, when_s: float) -> View | None:
        """Return the newest view that was known to be committed at that time."""
        held = [view for view in self.lines_of(View) if view.holds and view.at <= when_s]
        return held[-1] if held else None

    def before(self, number: int) -> "Record":
        """Return the part of the record before this line number."""
        return Record(line for line in self.lines if line.number < number)


def once_per_record(derive: Callable[[Record], T]) -> Callable[[Record], T]:
    """Let several rules share what is derived from a record. They must not change it."""

    @functools.wraps(derive)
    def cached(record: Record) -> T:
        if derive not in record.derived:
            record.derived[derive] = derive(record)
        result: T = record.derived[derive]
        return result

    return cached


def read_record(text: Iterable[str]) -> Record:
    """Parse a record.

    Raises InvalidRecord for an invalid line, but ignores a truncated last line.
    """
    lines, torn = [], None
    for number, raw in enumerate(text, start=1):
        if torn is not None:
            raise torn
        if not raw.strip():
            continue
        if len(raw) > LINE_CHARS_MAX:
            raise InvalidRecord(
                f"line {number} is too long: the limit is {LINE_CHARS_MAX:,} characters"
            )
        if is_too_deep(raw):
            raise InvalidRecord(
                f"line {number} is nested too deeply: the limit is {DEPTH_MAX} levels"
            )
        try:
            lines.append(_parse_line(raw, number))
        except InvalidRecord as exc:
            if raw.endswith("\n"):
                raise
            torn = exc
    if not lines:
        raise InvalidRecord("it is empty")
    return Record(lines)


def _parse_line(raw: str, number: int) -> Line:
    try:
        data = json.loads(raw)
    except ValueError as exc:
        raise InvalidRecord(f"line {number} is not valid JSON") from exc
    if not isinstance(data, dict):
        raise InvalidRecord(f"line {number} is not a JSON object")
    what = data.get("what", Event.what)
    if what == Lab.what and type(version := data.get("format")) is int and version > 1:
        raise InvalidRecord(
            f"it has format version {version}, but this hvlab supports up to 1: use the hvlab "
            "that wrote it, or a newer one"
        )
    if not isinstance(what, str) or what not in KINDS:
        raise InvalidRecord(
            f"line {number} has the unknown type {what!r}: expected one of {', '.join(KINDS)}"
        )
    try:
        return KINDS[what].validate_python({**data, "number": number})
    except ValidationError as exc:
        error = exc.errors()[0]
        where = ".".join(map(str, error["loc"]))
        raise InvalidRecord(f"line {number}, {where}: {error['msg']}") from exc


def serialize_line(line: Line) -> str:
    """Serialize a line as JSON, with its newline."""
    known = (
        (line_field.name, getattr(line, line_field.name)) for line_field in dataclasses.fields(line)
    )
    data = {name: value for name, value in known if name != "number" and value is not None}
    data = {"what": line.what, **data}
    return json.dumps(data, separators=(",", ":"), default=dataclasses.asdict) + "\n"
