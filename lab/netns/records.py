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

from lab.home import Home
from lab.netns.cuts import Cut
from lab.netns.naming import Names

MARK_DIGITS = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class Made:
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
    where = hashlib.sha256(str(home.root).encode()).hexdigest()[:MARK_DIGITS]
    return f"hvlab:{tag}:{lab}:{where}"


def folder(home: Home) -> Path:
    return home.root / "netns"


def write(home: Home, made: Made) -> None:
    _replace(folder(home) / f"{made.tag}.json", dataclasses.asdict(made))


def forget(home: Home, made: Made) -> None:
    (folder(home) / f"{made.tag}.json").unlink(missing_ok=True)


def recorded(home: Home) -> Iterator[Made]:
    """Yield the allocations of this home's labs. Unreadable files are skipped and left in place."""
    for path in sorted(folder(home).glob("*.json")):
        with contextlib.suppress(OSError, ValueError, TypeError, KeyError):
            data = json.loads(path.read_text(encoding="utf-8"))
            made = Made(**{**data, "namespaces": tuple(data["namespaces"])})
            if path.stem == made.tag and all(map(made.names.owns, made.namespaces)):
                yield made


def of_lab(home: Home, lab: str) -> Made | None:
    return next((made for made in recorded(home) if made.lab == lab), None)


def cuts(state_dir: Path) -> tuple[Cut, ...]:
    with contextlib.suppress(FileNotFoundError):
        text = (state_dir / "cuts.json").read_text(encoding="utf-8")
        return tuple(Cut.of(words) for words in json.loads(text))
    return ()


def write_cuts(state_dir: Path, now: tuple[Cut, ...]) -> None:
    _replace(state_dir / "cuts.json", [dataclasses.asdict(cut) for cut in now])


def _replace(path: Path, data: object) -> None:
    draft = path.with_suffix(".json.new")
    draft.write_text(json.dumps(data), encoding="utf-8")
    draft.replace(path)
