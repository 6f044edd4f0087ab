"""API requests, and the quoted command lines and remarks that stand for them."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import unquote

from console.model.state import Data
from protocol.units import parse_bytes

POWERSHELL, HVLAB = SHELLS = "PowerShell", "hvlab"
BARE_WORD = re.compile(r"[A-Za-z][A-Za-z0-9_.:\\-]*")
SINGLE_QUOTE = re.compile("['\u2018-\u201b]")
"""PowerShell also ends a string at a typographic quote."""


class Line(NamedTuple):
    """A command, or a remark on how the commands differ from the console's action."""

    shell: str
    text: str
    is_remark: bool = False


@dataclass(frozen=True, slots=True)
class Request:
    """A request that changes something. `request[key]` reads its body, and records that."""

    method: str
    path: str
    body: Data
    read: set[str] = field(default_factory=set)

    @property
    def segments(self) -> list[str]:
        return [unquote(segment) for segment in self.path.partition("?")[0].split("/")[1:]]

    def __getitem__(self, key: str) -> Any:
        self.read.add(key)
        return self.body.get(key)

    def all(self) -> Data:
        self.read.update(self.body)
        return dict(self.body)


class Code(str):
    """PowerShell that is not quoted."""

    __slots__ = ()


def literal(value: object) -> Code:
    """Return a PowerShell expression with this value."""
    match value:
        case Code():
            return value
        case bool():
            return Code(f"${value}".lower())
        case int():
            return Code(value)
        case Mapping():
            return Code(f"@{{ {'; '.join(f'{k} = {literal(v)}' for k, v in value.items())} }}")
        case list():
            return Code(", ".join(map(literal, value)) or "@()")
    return Code("'" + SINGLE_QUOTE.sub(r"\g<0>\g<0>", str(value)) + "'")


def size(text: object, block_bytes: int) -> Code:
    """Return a size for PowerShell, whose MB is a MiB. Raises ValueError."""
    count = parse_bytes(str(text), block_bytes)
    for unit, shift in (("GB", 30), ("MB", 20), ("KB", 10)):
        if count and count % (1 << shift) == 0:
            return Code(f"{count >> shift}{unit}")
    return Code(count)


def ps(start: str, /, **parameters: object) -> Line:
    """Return a cmdlet call. True is a switch; None and False leave the parameter out."""
    words = [start]
    for name, value in parameters.items():
        if value is True:
            words.append(f"-{name}")
        elif value is not None and value is not False:
            is_bare = isinstance(value, str) and BARE_WORD.fullmatch(value)
            words.append(f"-{name} {value if is_bare else literal(value)}")
    return Line(POWERSHELL, " ".join(words))


def assign(subject: Line, values: Data) -> list[Line]:
    """Return assignments to properties of the object that `subject` gets."""
    return [ps(f"({subject.text}).{name} = {literal(value)}") for name, value in values.items()]


def sh(command: str, /, *arguments: object, **options: object) -> Line:
    """Return an `hvlab` command for a POSIX shell. Options are as in `ps`; a list repeats one."""
    words, flags = [str(argument) for argument in arguments if argument is not None], []
    for name, given in options.items():
        for value in given if isinstance(given, list) else [given]:
            if value is not None and value is not False:
                flags += ["--" + name.replace("_", "-"), *([] if value is True else [str(value)])]
    has_dash = any(word.startswith("-") for word in words)
    words = [*flags, "--", *words] if has_dash else [*words, *flags]
    return Line(HVLAB, shlex.join(["hvlab", *command.split(), *words]))


def on_off(values: Data) -> Data:
    """Return settings with their flags as `hvlab` takes them."""
    return {k: ("off", "on")[v] if isinstance(v, bool) else v for k, v in values.items()}


def ps_remark(text: str) -> Line:
    return Line(POWERSHELL, text, is_remark=True)


def sh_remark(text: str) -> Line:
    return Line(HVLAB, text, is_remark=True)
