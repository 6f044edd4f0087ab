"""The call log: what scripts asked of a lab, and how each call ended."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from pathlib import PurePath
from typing import Any, Literal
from urllib.parse import unquote

READING_VERBS = ("Get-", "Test-", "Measure-", "Compare-")
"""These change nothing, even if they ask their question with a POST."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Call:
    """One call of a cmdlet. Each object that a pipeline passes to the cmdlet is a call."""

    cmdlet: str
    """The cmdlet's name, or a property or method that wrote to the lab, such as `.Priority`."""

    arguments: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """By parameter. An object is given by its name, and a secret as `***`."""

    node: str = ""
    """The node on which the script ran."""

    script: str = ""
    line: int = 0
    pid: int = 0
    at: float = 0.0
    """Unix time in seconds."""

    took_s: float | None = None
    result: Literal["running", "ok", "failed", "stopped"] = "running"
    """It stays `running` if the script's process is killed."""

    error_code: str = ""
    error: str = ""
    missing_names: tuple[str, ...] = ()
    """The names that the error misses, such as an unknown node or the mandatory parameters."""

    writes: tuple[str, ...] = ()
    """The changes that it requested, such as `POST /nodes/node2/drain`."""

    fault: str = ""
    """The armed fault that fired at this call."""

    callers: tuple[str, ...] = ()
    """The lines that called its function or file, innermost first, each as `PATH:LINE`."""

    caught_at: str = ""
    """If the call has failed: the `catch` block around it that neither throws nor exits."""

    @property
    def changes(self) -> bool:
        """Whether the call asked for a change."""
        return bool(self.writes) and not self.cmdlet.startswith(READING_VERBS)

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes that the call asked to change."""
        return self._targets("nodes|installations")

    @property
    def vms(self) -> tuple[str, ...]:
        """The existing VMs and groups that the call asked to change."""
        return self._targets("vms|groups")

    def _targets(self, collections: str) -> tuple[str, ...]:
        matches = (re.match(rf"\w+ /(?:{collections})/([^/?]+)", write) for write in self.writes)
        return tuple(dict.fromkeys(unquote(match[1]) for match in matches if match))

    def __str__(self) -> str:
        place = f"{PurePath(self.script).name}:" if self.script else "line "
        arguments = "".join(
            f" -{name}" if value is True else f" -{name} {_literal(value)}"
            for name, value in self.arguments.items()
        )
        text = f"{self.node} {place}{self.line}  {self.cmdlet}{arguments}  -> {self.result}"
        text += "" if self.took_s is None else f" in {self.took_s:.2f} s"
        text += f": {self.error}" if self.error else ""
        text += f"  [fault: {self.fault}]" if self.fault else ""
        return "".join(letter if letter.isprintable() else " " for letter in text)


def _literal(value: object) -> str:
    """Format a value as in PowerShell."""
    match value:
        case None:
            return "$null"
        case bool():
            return f"${value}".lower()
        case list():
            return ",".join(map(_literal, value)) or "@()"
        case dict():
            return "@{" + "; ".join(f"{key}={_literal(item)}" for key, item in value.items()) + "}"
    text = str(value)
    return text if re.fullmatch(r"[\w.:*\\/-]+", text) else "'" + text.replace("'", "''") + "'"


def merge_entries(entries: Iterable[Mapping[str, Any]]) -> list[Call]:
    """Return the calls in the order of their start. A call's later entries update its first."""
    fields_by_id: dict[str, dict[str, Any]] = {}
    for entry in entries:
        call_id = str(entry.get("id"))
        if "cmdlet" in entry:
            fields_by_id[call_id] = {"at": entry.get("time"), **entry}
        elif call_id in fields_by_id:  # otherwise its start has been rotated away
            fields_by_id[call_id].update(entry)
    return [_read_call(entry) for entry in fields_by_id.values()]


def _read_call(entry: Mapping[str, Any]) -> Call:
    values: dict[str, Any] = {}
    for known in fields(Call):
        if (value := entry.get(known.name)) is not None:
            values[known.name] = tuple(value) if isinstance(value, list) else value
    return Call(**values)
