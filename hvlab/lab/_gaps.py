"""The verdict on the gaps between hvlab and Windows that a test's scripts have met."""

from collections.abc import Iterable
from pathlib import Path

from hvlab._shared import ACCEPTED_FILE, Gap, JournalReader, join_names
from hvlab.errors import Inconclusive, is_expected

__tracebackhide__ = is_expected


class Gaps:
    def __init__(self, accepted: Iterable[str]) -> None:
        if isinstance(accepted, str):
            raise TypeError(f"accept_gaps takes a list of names, such as [{accepted!r}]")
        self.accepted = tuple(accepted)
        self._journal: JournalReader | None = None
        self._met: list[Gap] = []

    def follow(self, logs: Path) -> None:
        """Also judge the scripts that `Lab.powershell` does not start, such as those over WinRM."""
        self._journal = JournalReader(logs, "gaps")
        if self.accepted:
            (logs / ACCEPTED_FILE).write_text(join_names(self.accepted), encoding="utf-8")

    def add(self, gaps: Iterable[Gap]) -> None:
        self._met += gaps

    def take(self) -> list[Gap]:
        """Return the gaps since the last call that are not accepted."""
        met = [*self._met, *map(Gap.from_json, self._journal.read() if self._journal else ())]
        self._met = []
        return [gap for gap in met if not gap.accepted]


def inconclusive(gaps: list[Gap]) -> Inconclusive:
    names = list(dict.fromkeys(gap.name for gap in gaps))
    lines = [
        "A script met a gap between hvlab and Windows, so it may behave otherwise there:",
        *dict.fromkeys(f"  {gap}" for gap in gaps),
        f"Change the script, or pass accept_gaps={names!r} to Lab or to the marker.",
    ]
    return Inconclusive("\n".join(lines), "inconclusive")
