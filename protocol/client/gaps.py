"""The differences between hvlab and Windows that a script has met."""

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any, Literal, Self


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

    @classmethod
    def from_json(cls, entry: Mapping[str, Any]) -> Self:
        """Read an item of `gaps` in the output of `hvlab shell --json`."""
        return cls(**{field.name: entry[field.name] for field in fields(cls)})

    @property
    def is_ours(self) -> bool:
        """Whether hvlab falls short, and not the script, so that the run is inconclusive."""
        return self.kind in ("missing", "ignored", "default")

    def __str__(self) -> str:
        place = f"{self.script}:{self.line}" if self.script else f"line {self.line}"
        text = f"{self.kind}: {self.message}"
        return f"{place}: {text}" if self.line else text
