"""Reads the built-in incidents.

A script begins with comments: its title, then a paragraph for each of `SECTIONS`.
"""

import re
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

FOLDER = Path(__file__).parent
SECTIONS = ("Version", "Symptom", "Events", "Cause", "Fix")


@dataclass(frozen=True, slots=True)
class Incident:
    name: str
    title: str
    sections: dict[str, str]

    @property
    def folder(self) -> Path:
        return FOLDER / self.name


def names() -> list[str]:
    return sorted(script.parent.name for script in FOLDER.glob("*/script"))


def read(name: str) -> Incident:
    lines = (FOLDER / name / "script").read_text(encoding="utf-8").splitlines()
    title, *rest = (line[1:].strip() for line in takewhile(lambda line: line[:1] == "#", lines))
    parts = re.split(rf"^({'|'.join(SECTIONS)}): ", "\n".join(rest), flags=re.MULTILINE)
    texts = (" ".join(text.split()) for text in parts[2::2])
    return Incident(name, title, dict(zip(parts[1::2], texts, strict=True)))


def resolve(path: Path) -> Path:
    """Return the folder of the incident that `path` names, unless there is a file of that name."""
    return FOLDER / path if not path.exists() and str(path) in names() else path
