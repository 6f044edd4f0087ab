"""How much of a lab's `topology.yaml` its cluster has.

The programs run with `topology.yaml`. While the cluster lags behind that, `applied.json` has the
settings that it was last given. A folder without this file has nothing left to apply.
"""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from lab.errors import LabError
from lab.home import replace_file
from lab.topology.changes import Settings, settings_of
from lab.topology.topology import Topology, dump_topology, parse_topology
from protocol.json_text import parse_json

FILE = "applied.json"
FORMAT = 1


@dataclass(slots=True)
class Applied:
    settings: Settings
    unfinished_vms: list[str] = field(default_factory=list)
    """The VMs whose creation has begun."""

    replaceable_vms: list[str] = field(default_factory=list)
    """The VMs that the user was advised to delete. No other deleted VM is created again."""

    problems: list[str] = field(default_factory=list)
    """Each change that the last attempt did not apply, with the reason and the remedy."""

    warnings: list[str] = field(default_factory=list)
    """Each VM that keeps an image which has been rebuilt, with the remedy."""


def read_applied(folder: Path) -> Applied | None:
    try:
        data = parse_json((folder / FILE).read_text(encoding="utf-8"))
        if data.pop("format") != FORMAT:
            raise ValueError("unsupported format version")
        return Applied(**data)
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as exc:
        raise LabError(
            f"cannot read {folder / FILE} ({exc}): remove it to drop the topology's changes that "
            "have not been applied yet"
        ) from exc


def write_applied(folder: Path, applied: Applied | None) -> None:
    """Store the progress. None means that the cluster has all of the topology."""
    if applied is None:
        (folder / FILE).unlink(missing_ok=True)
    else:
        replace_file(folder / FILE, json.dumps({"format": FORMAT, **asdict(applied)}, indent=1))


def not_applied(folder: Path) -> list[str]:
    applied = read_applied(folder)
    return [] if applied is None else applied.problems


def kept_images(folder: Path) -> list[str]:
    applied = read_applied(folder)
    return [] if applied is None else applied.warnings


def replace_topology(folder: Path, topology: Topology) -> None:
    """Store the topology for the lab's programs, and remember what the cluster has."""
    path = folder / "topology.yaml"
    text = dump_topology(topology)
    stored = path.read_text(encoding="utf-8") if path.exists() else ""
    if stored == text:
        return
    if stored and read_applied(folder) is None:
        write_applied(folder, Applied(settings_of(parse_topology(stored, str(path)))))
    replace_file(path, text)
