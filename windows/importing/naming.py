"""Turns the names of a real cluster into ones that a topology allows."""

import itertools
import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence

from protocol.naming import VM_NAME_CHARS_MAX, is_printable, is_vm_name, name_key
from windows.importing.report import Report

Cleaner = Callable[[str, int], str]
"""Returns a valid name that leaves room for so many more characters, or an empty string."""


def host_name(chars_max: int, punctuation: str = "") -> Cleaner:
    """Return a cleaner for names of ASCII letters, digits, hyphens and this punctuation."""

    def clean(name: str, spare: int) -> str:
        plain = "".join(
            c for c in unicodedata.normalize("NFKD", name) if not unicodedata.combining(c)
        )
        plain = re.sub(f"[^A-Za-z0-9{punctuation}-]+", "-", plain).lstrip(f"-{punctuation}")
        return plain[: chars_max - spare].rstrip("-")

    return clean


def vm_name(name: str, spare: int) -> str:
    name = "".join(
        char if is_printable(char) else " " for char in name[: VM_NAME_CHARS_MAX - spare]
    )
    return name if is_vm_name(name) else ""


def label(name: str, spare: int = 0) -> str:
    """Clean the name of a switch, or the display name of a network."""
    text = "".join(char if char.isprintable() else " " for char in name)
    return text.strip()[: 64 - spare].strip()


class Namespace:
    """Hands out names that differ in more than case."""

    def __init__(self, report: Report | None, reserved: Iterable[str] = ()) -> None:
        self._report = report
        self.taken = set(map(name_key, reserved))
        self._untried: dict[tuple[str, int], Iterator[int]] = {}

    def assign(self, kind: str, names: Sequence[str], clean: Cleaner) -> list[str]:
        """Return a name for each of `names`. Those that are valid as they are go first."""
        given = {}
        for index in sorted(range(len(names)), key=lambda at: clean(names[at], 0) != names[at]):
            name = names[index]
            variants = self._variants(kind, name, clean)
            free = (variant for variant in variants if name_key(variant) not in self.taken)
            given[index] = next(free)
            self.taken.add(name_key(given[index]))
            if given[index] != name and self._report is not None:
                self._report.add(f"{kind} {name}", f"renamed to {given[index]}")
        return [given[index] for index in range(len(names))]

    def _variants(self, kind: str, name: str, clean: Cleaner) -> Iterator[str]:
        """Yield the cleaned name, and then that name with each number that has not been tried."""
        fallback = kind.replace(" ", "-")
        yield clean(name, 0) or fallback
        for digits in itertools.count(1):
            stem = clean(name, digits + 1) or fallback
            numbers = iter(range(max(2, 10 ** (digits - 1)), 10**digits))
            for number in self._untried.setdefault((name_key(stem), digits), numbers):
                yield f"{stem}-{number}"
