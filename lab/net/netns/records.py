"""Records of what the `netns` fabric has created. Clean-up removes only what is recorded.

```text
HOME/netns/TAG.json          written before anything is created, removed after everything is gone
HOME/labs/NAME/cuts.json     the active link faults of a running lab
```
"""

import contextlib
import dataclasses
import hashlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from agent.network.io.carrier import write_no_carrier
from lab.net.fabric.client_registry import cuts_of_ended_clients
from lab.net.fabric.cuts import Cut, host_cuts
from lab.net.netns.naming import Names
from lab.process.home import Home
from protocol.io.atomic_file import SHARED_MODE, replace_file

MARK_DIGITS = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class Allocation:
    """The kernel objects reserved for one lab, whether or not they have been created yet."""

    lab: str
    tag: str
    boot_id: str
    operators: str
    """The first three octets of the operator subnet."""

    namespaces: tuple[str, ...]

    @property
    def names(self) -> Names:
        return Names(self.tag)


def mark(home: Home, lab: str, tag: str) -> str:
    """Return the interface alias that identifies the lab and its home."""
    home_hash = hashlib.sha256(str(home.root).encode()).hexdigest()[:MARK_DIGITS]
    return f"hvlab:{tag}:{lab}:{home_hash}"


def folder(home: Home) -> Path:
    return home.root / "netns"


def write(home: Home, allocation: Allocation) -> None:
    _write_atomically(folder(home) / f"{allocation.tag}.json", dataclasses.asdict(allocation))


def delete(home: Home, allocation: Allocation) -> None:
    (folder(home) / f"{allocation.tag}.json").unlink(missing_ok=True)


def read_all(home: Home) -> Iterator[Allocation]:
    """Yield the allocations of this home's labs. Unreadable files are skipped and left in place."""
    for path in sorted(folder(home).glob("*.json")):
        with contextlib.suppress(OSError, ValueError, TypeError, KeyError):
            data = json.loads(path.read_text(encoding="utf-8"))
            allocation = Allocation(**{**data, "namespaces": tuple(data["namespaces"])})
            if path.stem == allocation.tag and all(
                map(allocation.names.owns, allocation.namespaces)
            ):
                yield allocation


def find_by_lab(home: Home, lab: str) -> Allocation | None:
    return next((allocation for allocation in read_all(home) if allocation.lab == lab), None)


def cuts(state_dir: Path) -> tuple[Cut, ...]:
    """Return the active link faults of hosts."""
    return host_cuts(all_cuts(state_dir))


def all_cuts(state_dir: Path) -> tuple[Cut, ...]:
    """Return the active link faults of hosts, VMs and named clients."""
    with contextlib.suppress(FileNotFoundError):
        text = (state_dir / "cuts.json").read_text(encoding="utf-8")
        recorded = [Cut.from_dict(data) for data in json.loads(text)]
        ended = cuts_of_ended_clients(state_dir, recorded)
        return tuple(cut for cut in recorded if cut not in ended)
    return ()


def write_cuts(state_dir: Path, active: tuple[Cut, ...]) -> None:
    """Record the link faults, and tell each node on which networks all its traffic is cut."""
    _write_atomically(state_dir / "cuts.json", [dataclasses.asdict(cut) for cut in active])
    unplugged = [cut for cut in active if cut.is_unplugged]
    for node in state_dir.glob("nodes/*/"):
        write_no_carrier(node, [cut.network for cut in unplugged if cut.host == node.name])


def _write_atomically(path: Path, data: object) -> None:
    replace_file(path, json.dumps(data), mode=SHARED_MODE, is_durable=False)
