"""How much of a lab's `topology.yaml` its cluster has.

The programs run with `topology.yaml`. While the cluster lags behind that, `applied.json` has the
settings that it was last given. A folder without this file has nothing left to apply.
`held-back` has a line for each change that did not even reach `topology.yaml`.
"""

import contextlib
import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from lab.common.errors import LabError
from protocol.io.atomic_file import replace_file
from protocol.io.os_errors import in_words
from protocol.json_text import parse_json

if TYPE_CHECKING:  # slow to import, and `hvlab status` does without them
    from lab.topology.changes import Change, Settings
    from lab.topology.topology import Topology

FILE = "applied.json"
HELD_BACK = "held-back"
FORMAT = 1


@dataclass(slots=True)
class Applied:
    settings: "Settings"
    unfinished_vms: list[str] = field(default_factory=list)
    """The VMs whose creation has begun."""

    replaceable_vms: list[str] = field(default_factory=list)
    """The VMs that the user was advised to replace. No other deleted VM is created again."""

    problems: list[str] = field(default_factory=list)
    """Each change that the last attempt did not apply, with the reason and the remedy."""


def read_applied(folder: Path) -> Applied | None:
    try:
        data = parse_json((folder / FILE).read_text(encoding="utf-8"))
        if data.pop("format") != FORMAT:
            raise ValueError("unsupported format version")
        data.pop("warnings", None)  # up to 0.9.0, rebuilt images; each `up` finds them again
        return Applied(**data)
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as exc:
        raise LabError(
            f"cannot read {folder / FILE} ({in_words(exc)}): remove it to drop the topology's "
            "changes that have not been applied yet"
        ) from exc


def write_applied(folder: Path, applied: Applied | None) -> None:
    """Store the progress. None means that the cluster has all of the topology."""
    if applied is None:
        (folder / FILE).unlink(missing_ok=True)
    else:
        replace_file(folder / FILE, json.dumps({"format": FORMAT, **asdict(applied)}, indent=1))


def describe_problems(problems: Iterable[tuple["Change", str]]) -> list[str]:
    """Return a line for each change and its remedy. A shared remedy is given once."""
    first: dict[str, Change] = {}
    lines = []
    for change, remedy in problems:
        other = first.setdefault(remedy, change)
        advice = remedy if other is change else f"see {'.'.join(other.path)}"
        lines.append(f"{change}: {advice}")
    return lines


def write_held_back(folder: Path, lines: Sequence[str]) -> None:
    if lines:
        replace_file(folder / HELD_BACK, "\n".join(lines))
    else:
        (folder / HELD_BACK).unlink(missing_ok=True)


def not_applied(folder: Path) -> list[str]:
    """Return each change that the last `up` did not apply, with the remedy."""
    try:
        applied = read_applied(folder)
    except LabError as error:
        return [str(error)]
    problems = [] if applied is None else applied.problems
    with contextlib.suppress(FileNotFoundError):
        problems += (folder / HELD_BACK).read_text(encoding="utf-8").splitlines()
    return problems


def replace_topology(folder: Path, topology: "Topology") -> None:
    """Store the topology for the lab's programs, and remember what the cluster has."""
    from lab.topology.changes import settings_of
    from lab.topology.topology import dump_topology, parse_topology

    path = folder / "topology.yaml"
    text = dump_topology(topology)
    stored = path.read_text(encoding="utf-8") if path.exists() else ""
    if stored == text:
        return
    if stored and read_applied(folder) is None:
        write_applied(folder, Applied(settings_of(parse_topology(stored, str(path)))))
    replace_file(path, text)
