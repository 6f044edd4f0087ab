"""What a variable may hold: nothing, truth, numbers, texts, lists, tables, blocks and objects."""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, MutableMapping
from dataclasses import dataclass
from math import isfinite
from typing import Any

from cli.powershell.errors import Place
from cli.powershell.tree import Block

DEPTH = 5
"""So deep a value is shown: it may well be inside itself."""


class Names(MutableMapping[Any, Any]):
    """A mapping in the order of its making, to which `Name` and `name` are the same."""

    def __init__(self, given: Mapping[Any, Any] | Iterable[tuple[Any, Any]] = ()) -> None:
        self._pairs: dict[Any, tuple[Any, Any]] = {}
        self.update(given)

    def __getitem__(self, name: Any) -> Any:
        return self._pairs[folded(name)][1]

    def __setitem__(self, name: Any, value: Any) -> None:
        self._pairs[folded(name)] = self.spelled(name), value

    def __delitem__(self, name: Any) -> None:
        del self._pairs[folded(name)]

    def __iter__(self) -> Iterator[Any]:
        return (name for name, _ in self._pairs.values())

    def spelled(self, name: Any) -> Any:
        """The name as it is written here; what is unknown stays as it is."""
        return self._pairs.get(folded(name), (name, None))[0]

    def __len__(self) -> int:
        return len(self._pairs)


def folded(name: Any) -> Any:
    """What two names have in common that are the same; an object is known by its text."""
    return name if isinstance(name, int | float | None) else text(name).casefold()


Write = Callable[[str, Any], Awaitable[None]]
"""Makes a property so outside; raises if it cannot be."""


@dataclass(eq=False, slots=True)
class Record:
    """An object with properties; `columns` are those that a table shows. Without `write` its
    properties are nobody else's business, and new ones may be added.
    """

    kind: str
    fields: Names
    columns: tuple[str, ...] = ()
    write: Write | None = None
    cluster: str = ""
    """The cluster that it is of, where that is another one than the session's."""


class Failure(Exception):
    """Something did not work; it ends the statement, or the script if it is `fatal`."""

    def __init__(
        self,
        message: str,
        *,
        place: Place | None = None,
        command: str = "",
        fatal: bool = False,
        cause: Exception | None = None,
        thrown: Any = None,
    ) -> None:
        super().__init__(message)
        self.place, self.command, self.fatal = place, command, fatal
        self.cause, self.thrown = cause, thrown

    def record(self) -> Record:
        """The error as scripts see it in `$_` and `$Error`."""
        kind = getattr(self.cause, "code", "RuntimeException")
        exception = Record("Exception", Names({"Message": str(self)}), ("Message",))
        fields = {
            "Exception": exception,
            "TargetObject": self.thrown,
            "FullyQualifiedErrorId": f"{kind},{self.command}" if self.command else kind,
            "Place": str(self.place or ""),
            "Command": self.command,
        }
        return Record("ErrorRecord", Names(fields), ("Exception",))


@dataclass(frozen=True, slots=True)
class Shown:
    """Text that a Format- or Out- cmdlet has laid out."""

    text: str


def text(value: Any, depth: int = DEPTH) -> str:
    """The value inside a text; of what lies deeper, dots."""
    match value:
        case None:
            return ""
        case str():
            return value
        case float():
            return f"{value:.15g}"
        case Block():
            return value.source
        case Shown():
            return value.text
        case list() | Names() | Record() if depth == 0:
            return "..."
        case list():
            return " ".join(text(one, depth - 1) for one in value)
        case Names():
            pairs = (f"{text(name)}={text(one, depth - 1)}" for name, one in value.items())
            return f"@{{{'; '.join(pairs)}}}"
        case Record(kind="ErrorRecord"):
            return text(value.fields["Exception"], depth - 1)
        case Record():
            name = value.fields.get("Name", value.fields.get("Message"))
            return text(value.fields if name is None else name, depth - 1)
        case _:
            return str(value)


def items(value: Any) -> list[Any]:
    """What goes through a pipeline of this value, one after the other."""
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def single(values: list[Any]) -> Any:
    """What statements are worth that put out these values."""
    return None if not values else values[0] if len(values) == 1 else values


def is_true(value: Any) -> bool:
    if isinstance(value, list) and len(value) == 1:
        return is_true(value[0])
    return not (value is None or value is False or value == 0 or value == "" or value == [])


def plain(value: Any, depth: int = DEPTH) -> Any:
    """The value as JSON knows it; what lies deeper becomes text."""
    match value:
        case float() if not isfinite(value):
            return text(value)
        case None | bool() | int() | float() | str():
            return value
        case list() if depth:
            return [plain(one, depth - 1) for one in value]
        case Names() if depth:
            return {text(name): plain(one, depth - 1) for name, one in value.items()}
        case Record() if depth:
            return plain(value.fields, depth)
        case _:
            return text(value)
