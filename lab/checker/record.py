"""A record of a lab: one JSON object a line, each something that somebody saw
(docs/reference/checker.md).

Times are seconds on one clock; `at` is when it was so, or was seen. What a line does not know is
null, or left out.
"""

import dataclasses
import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal, TypeVar

from pydantic import TypeAdapter, ValidationError


@dataclass(frozen=True, slots=True, kw_only=True)
class Line:
    """`number` is its place in the record, from 1; it is not written."""

    what: ClassVar[str] = ""
    at: float
    number: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Lab(Line):
    """The first line: of what this is a record, and what its clocks are set to.

    `late_s`: how long after it was so something may have been seen. `places`: how many migrations a
    node may take part in.
    """

    what: ClassVar[str] = "lab"
    format: Literal[1] = 1
    name: str = ""
    late_s: float = 0.0
    delay_s: float = 1.0
    threshold: int = 5
    places: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Guest(Line):
    """One copy of a VM: what it does, since when, and when it was last known to run.

    `until_s` is the end of its node's lease, `entries` how many a ledger has counted, `slowed` the
    share of its time that a migration takes from it. `copy` is a name that no other copy ever has.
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
    """A migration holds it."""

    slowed: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Owner(Line):
    """Whose a VM or a volume is from now on, as the store says."""

    what: ClassVar[str] = "owner"
    kind: Literal["vm", "volume"]
    name: str
    node: str
    epoch: int
    life: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Leader(Line):
    """A coordinator decides, under this term."""

    what: ClassVar[str] = "leader"
    name: str
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class View(Line):
    """The newest membership: `votes` are those of each configured node, member or not."""

    what: ClassVar[str] = "view"
    view: int
    members: tuple[str, ...]
    holds: bool
    votes: dict[str, int] = field(default_factory=dict)
    witness: str = ""
    witness_votes: int = 0
    forced: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Program(Line):
    """A node or a coordinator as a process, and what a node has on its disk: the highest term and
    the newest view that it knows.
    """

    what: ClassVar[str] = "program"
    name: str
    does: Literal["runs", "frozen", "gone"]
    term: int | None = None
    view: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness(Line):
    """The newest view that a witness has been told of."""

    what: ClassVar[str] = "witness"
    name: str
    view: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Wires(Line):
    """How many ways between programs, to the store, the witness or the disks are hurt now."""

    what: ClassVar[str] = "wires"
    hurt: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt(Line):
    """A migration, told anew whenever it changes. `ended_s`: when both ends had cleaned up."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class Networks(Line):
    """Which networks live migration may use from now on, the first to try first."""

    what: ClassVar[str] = "networks"
    names: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Keys(Line):
    """All keys that are registered with a disk from now on."""

    what: ClassVar[str] = "keys"
    disk: str
    keys: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Write(Line):
    """A disk took a write, in the order of the disk. `epoch`: of the VM or volume that it was made
    for, as the writing `life` of a node believed.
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
    """A guest read or wrote a block of its disk, in blocks as that guest has them. `value` stands
    for all that was in it, and is empty for zeros. Without `ended_s` no answer ever came.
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
    """How many of this copy nobody saw since the one before."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Event(Line):
    """A line of the event log, as `hvlab events --json` prints it; it needs no `what`."""

    what: ClassVar[str] = "event"
    id: int
    term: int = 0
    node: str | None = None
    vm: str | None = None
    epoch: int | None = None
    attempt: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class End(Line):
    """The last line: whoever recorded has come to its end in order."""

    what: ClassVar[str] = "end"


LINES: tuple[type[Line], ...] = (
    *(Lab, Guest, Owner, Leader, View, Program, Witness, Wires),
    *(Attempt, Networks, Keys, Write, Access, Event, End),
)
KINDS: dict[str, TypeAdapter[Line]] = {kind.what: TypeAdapter(kind) for kind in LINES}

L = TypeVar("L", bound=Line)


class NoRecord(ValueError):
    """It cannot be read; the sentence names the line and what is wrong with it."""


class Record:
    """What was seen, by kind and in order."""

    def __init__(self, lines: Iterable[Line]) -> None:
        self.lines = tuple(lines)
        self._of: defaultdict[type[Line], list[Any]] = defaultdict(list)
        copies: defaultdict[str, defaultdict[str, list[Guest]]]
        copies = defaultdict(lambda: defaultdict(list))
        for line in self.lines:
            self._of[type(line)].append(line)
            if isinstance(line, Guest):
                copies[line.vm][line.copy].append(line)
        self.copies = {vm: list(seen.values()) for vm, seen in copies.items()}
        """By VM: what was seen of each of its copies."""

    def of(self, kind: type[L]) -> Sequence[L]:
        return self._of[kind]

    @property
    def lab(self) -> Lab:
        """The first line; an event log alone has none, and is as good as its times are."""
        return next(iter(self.of(Lab)), Lab(at=0.0))

    def view_at(self, when_s: float) -> View | None:
        """The newest view that was known to hold by then."""
        held = [view for view in self.of(View) if view.holds and view.at <= when_s]
        return held[-1] if held else None

    def before(self, number: int) -> "Record":
        """What had been seen before that line."""
        return Record(line for line in self.lines if line.number < number)


def read_record(text: Iterable[str]) -> Record:
    """NoRecord if a line is none of ours; the last one may be torn, and does not count then."""
    lines, torn = [], None
    for number, words in enumerate(text, start=1):
        if torn is not None:
            raise torn
        if not words.strip():
            continue
        try:
            lines.append(_line(words, number))
        except NoRecord as exc:
            if words.endswith("\n"):
                raise
            torn = exc
    if not lines:
        raise NoRecord("it has no lines")
    return Record(lines)


def _line(words: str, number: int) -> Line:
    try:
        data = json.loads(words)
    except ValueError as exc:
        raise NoRecord(f"line {number} is no JSON") from exc
    if not isinstance(data, dict):
        raise NoRecord(f"line {number} is no JSON object")
    what = data.get("what", Event.what)
    if what not in KINDS:
        raise NoRecord(f"line {number} tells of {what!r}: known are {', '.join(KINDS)}")
    try:
        return KINDS[what].validate_python({**data, "number": number})
    except ValidationError as exc:
        wrong = exc.errors()[0]
        where = ".".join(map(str, wrong["loc"]))
        raise NoRecord(f"line {number}, {where}: {wrong['msg']}") from exc


def as_text(line: Line) -> str:
    """The line as it is written, with its end."""
    known = ((one.name, getattr(line, one.name)) for one in dataclasses.fields(line))
    data = {name: value for name, value in known if name != "number" and value is not None}
    return json.dumps({"what": line.what, **data}, separators=(",", ":")) + "\n"
