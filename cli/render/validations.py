"""Progress and results of cluster validation."""

from collections.abc import Iterable
from types import TracebackType
from typing import Any, Self

import rich.console
import rich.progress

from cli.render.tables import table
from cli.session import Data, Renderables, Session
from cli.times import format_clock
from cli.waiting import follow
from protocol.timestamps import steady_at
from protocol.units import plural

PRINTED_RESULTS = ("Failed", "Warning", "Canceled")
"""Results whose details are printed. The others appear only in the HTML report."""


class ValidationProgress:
    """Shows a progress bar on a terminal, and otherwise a line whenever the activity changes."""

    def __init__(self, console: rich.console.Console, *, silent: bool) -> None:
        self._console, self._silent = console, silent
        self._live = console.is_terminal and not silent
        self._last_line = ""
        self._progress = rich.progress.Progress(
            rich.progress.BarColumn(bar_width=24),
            rich.progress.MofNCompleteColumn(),
            rich.progress.TimeElapsedColumn(),
            rich.progress.TextColumn("{task.description}", markup=False),
            console=console,
            disable=not self._live,
        )
        self._task = self._progress.add_task("", total=None)

    def __enter__(self) -> Self:
        self._progress.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._progress.stop()

    def update(self, row: Data) -> None:
        activity = row["doing"]
        if self._live:
            self._progress.update(
                self._task, total=row["total"], completed=row["tested"], description=activity
            )
        elif activity not in ("", self._last_line) and not self._silent:
            self._last_line = activity
            self._console.print(activity, soft_wrap=True)


async def run_validation(session: Session, body: Data) -> Data:
    """Start a validation and wait for it to end. Ctrl-C cancels it."""
    started = await session.api.post("/validations", body)
    url_path = f"/validations/{started['validation']}"
    with ValidationProgress(session.stderr, silent=session.options.as_json) as activity:

        def is_over(row: Data) -> bool:
            activity.update(row)
            return bool(row["state"] != "Running")

        subject = f"validation {started['validation']}"
        return await follow(session, url_path, is_over, f"{url_path}/cancel", subject)


def summary(row: Data) -> Renderables:
    """Render the summary table, followed by failures, warnings and what was not checked."""
    seconds = steady_at(row, "ended_at") - steady_at(row, "begun_at") if row["ended_at"] else 0.0
    cells = [
        [category["category"], category["result"], *_counts(row["tests"], category["category"])]
        for category in row["categories"]
    ]
    headings = ("category", "result", ">passed", ">warnings", ">failed", ">not run")
    details = [
        f"{test['result']}: {test['name']}: {line['text']}"
        for test in row["tests"]
        for line in test["lines"]
        if line["result"] in PRINTED_RESULTS
    ]
    details += [f"Not checked: {line}" for line in row.get("not_checked", ())]
    head = f"{', '.join(row['nodes'])}, {plural(row['tested'], 'test')} in {seconds:.1f} s"
    return [table(head, headings, cells), *details, f"{_result(row)}: {row['message']}"]


def _result(row: Data) -> str:
    return "Inconclusive" if row.get("inconclusive") else str(row["result"] or row["state"])


def _counts(tests: Iterable[Data], category: str) -> list[str]:
    results = [test["result"] for test in tests if test["category"] == category]
    passed, warned, failed = (
        results.count(verdict) for verdict in ("Success", "Warning", "Failed")
    )
    return [str(n) for n in (passed, warned, failed, len(results) - passed - warned - failed)]


def catalogue(rows: list[Data]) -> Any:
    cells = [[row["category"], row["name"], row["description"]] for row in rows]
    return table("Tests", ("category", "test", "what it checks"), cells)


def history(rows: list[Data]) -> Any:
    cells = [
        [
            *(str(row["validation"]), format_clock(row["begun_at"]), ", ".join(row["nodes"])),
            *(_result(row), row["report"]),
        ]
        for row in rows
    ]
    return table("Validations", (">number", "started", "nodes", "result", "report"), cells)
