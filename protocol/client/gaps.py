"""The differences between hvlab and Windows that a script has met."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from typing import Any, Literal, Self

ACCEPT_VARIABLE = "HVLAB_ACCEPT_GAPS"
ACCEPTED_FILE = "accepted-gaps"
"""In a lab's logs folder. base/Gaps/AcceptedGaps.cs reads it, and the variable."""


def join_names(names: Iterable[str]) -> str:
    """Return the names of gaps as a list for `ACCEPT_VARIABLE` or `ACCEPTED_FILE`."""
    return ";".join(re.sub(r"[;\x00-\x1f\x7f-\x9f]", "_", name) for name in dict.fromkeys(names))


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """A use of something that hvlab lacks, ignores or only defaults, or that Windows refuses."""

    kind: Literal["missing", "ignored", "default", "not-on-windows", "powershell-7"]
    name: str
    message: str
    script: str
    """The script's path, or "" for code that is in no file."""

    line: int
    """Counted from 1, or 0 if it is unknown."""

    node: str
    accepted: bool = False
    """Whether the user has accepted it by name, so that it does not decide the result."""

    @classmethod
    def from_json(cls, entry: Mapping[str, Any]) -> Self:
        """Read an item of `gaps` in the output of `hvlab shell --json`."""
        return cls(**{each.name: entry[each.name] for each in fields(cls) if each.name in entry})

    @property
    def is_ours(self) -> bool:
        """Whether hvlab falls short, and not the script."""
        return self.kind in ("missing", "ignored", "default")

    def __str__(self) -> str:
        place = f"{self.script}:{self.line}" if self.script else f"line {self.line}"
        text = f"{self.kind}: {self.message}{' (accepted)' if self.accepted else ''}"
        return f"{place}: {text}" if self.line else text
