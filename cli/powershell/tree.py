"""A script as a tree: what of PowerShell is known here, and nothing of how it was spelled."""

from dataclasses import dataclass
from typing import Literal

from cli.powershell.errors import Place


@dataclass(frozen=True, slots=True)
class Constant:
    """A number, or a text without anything to expand."""

    value: str | int | float


@dataclass(frozen=True, slots=True)
class Text:
    """A text in double quotes; its parts become one text when it is read."""

    parts: tuple["Expression", ...]


@dataclass(frozen=True, slots=True)
class Variable:
    name: str


@dataclass(frozen=True, slots=True)
class Items:
    """`a, b`"""

    items: tuple["Expression", ...]


@dataclass(frozen=True, slots=True)
class Table:
    """`@{name = value}`"""

    entries: tuple[tuple["Expression", "Statement"], ...]


@dataclass(frozen=True, slots=True)
class Block:
    """`{ ... }` as a value, or the body of a function."""

    statements: tuple["Statement", ...]
    parameters: tuple["Parameter", ...] = ()
    source: str = ""


@dataclass(frozen=True, slots=True)
class Parameter:
    """Of a function; `kind` is a type's name, or empty."""

    name: str
    kind: str
    default: "Expression | None"


@dataclass(frozen=True, slots=True)
class Member:
    """`.name` of a value."""

    of: "Expression"
    name: "Expression"
    place: Place


@dataclass(frozen=True, slots=True)
class Method:
    """`.name(arguments)` of a value."""

    of: "Expression"
    name: "Expression"
    arguments: tuple["Expression", ...]
    place: Place


@dataclass(frozen=True, slots=True)
class Element:
    """`[index]` of a value."""

    of: "Expression"
    index: "Expression"
    place: Place


@dataclass(frozen=True, slots=True)
class Unary:
    operator: str
    of: "Expression"
    place: Place


@dataclass(frozen=True, slots=True)
class Binary:
    left: "Expression"
    operator: str
    right: "Expression"
    place: Place


@dataclass(frozen=True, slots=True)
class Cast:
    """`[type] value`"""

    kind: str
    of: "Expression"
    place: Place


@dataclass(frozen=True, slots=True)
class Collected:
    """What statements put out, as a value: `( )` and `$( )`, or `@( )`, which is always a list."""

    statements: tuple["Statement", ...]
    always_list: bool = False


@dataclass(frozen=True, slots=True)
class Step:
    """`$i++` and `$i--`; `gives` is what it is worth, nothing where it stands alone."""

    target: "Target"
    by: Literal[1, -1]
    gives: Literal["before", "after"]


Target = Variable | Member | Element | Items
Expression = (
    Constant
    | (Text | Variable | Items | Table | Block | Member | Method | Element)
    | (Unary | Binary | Cast | Collected | Step)
)


@dataclass(frozen=True, slots=True)
class Argument:
    """A word behind a command: `-Name`, `value`, or `-Name:value`."""

    parameter: str | None
    value: Expression | None
    place: Place


@dataclass(frozen=True, slots=True)
class Command:
    """`name` is a value where it is called with `&`."""

    name: str | Expression
    arguments: tuple[Argument, ...]
    place: Place


@dataclass(frozen=True, slots=True)
class Redirection:
    """`stream` is `1` for output, `2` for errors, `*` for both."""

    stream: str
    file: Expression
    append: bool


@dataclass(frozen=True, slots=True)
class Pipeline:
    """What comes out of one stage goes into the next; the first may be a value."""

    stages: tuple[Command | Expression, ...]
    redirections: tuple[Redirection, ...] = ()


@dataclass(frozen=True, slots=True)
class Assignment:
    target: Target
    operator: str
    value: "Statement"
    place: Place


@dataclass(frozen=True, slots=True)
class If:
    """The first branch whose condition is true."""

    branches: tuple[tuple["Statement", Block], ...]
    otherwise: Block | None


@dataclass(frozen=True, slots=True)
class Switch:
    """Every clause that fits runs, for each item; one without a condition runs if none did. `how`
    they are compared is the name of an operator.
    """

    over: "Statement"
    clauses: tuple[tuple["Expression | None", Block], ...]
    how: str
    place: Place


@dataclass(frozen=True, slots=True)
class ForEach:
    variable: str
    over: "Statement"
    body: Block


@dataclass(frozen=True, slots=True)
class Loop:
    """`while`, `for` and `do`. A `late` condition is asked behind the first turn; `step` runs
    behind each one, and without a condition only `break` ends it.
    """

    condition: "Statement | None"
    body: Block
    first: "Statement | None" = None
    step: "Statement | None" = None
    late: bool = False
    until: bool = False


@dataclass(frozen=True, slots=True)
class Try:
    body: Block
    catch: Block | None
    at_last: Block | None


@dataclass(frozen=True, slots=True)
class Function:
    name: str
    body: Block


@dataclass(frozen=True, slots=True)
class Leave:
    """`return`, `break`, `continue`, `exit` and `throw`."""

    how: str
    value: "Statement | None"
    place: Place


Statement = Pipeline | Assignment | If | Switch | ForEach | Loop | Try | Function | Leave
