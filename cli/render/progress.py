"""Migration progress: a bar for each migration on a terminal, plain lines elsewhere."""

from collections.abc import Iterable
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

import rich.console
import rich.progress

from cli.render.progress_lines import ProgressLines
from protocol.migration_notes import is_fetching
from protocol.names import PAGE_BYTES, Step
from protocol.units import format_rate, format_size

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt


DESCRIPTIONS = {step.value: step.description for step in Step}


def current_step(attempt: "Attempt") -> str:
    """Return the ID of the attempt's current step, or "" once it has ended."""
    live = attempt.get("live")
    return live.get("step", "") if live else ""


def sent_bytes(attempt: "Attempt") -> int:
    live = attempt.get("live")
    return live.get("pages_sent", 0) * PAGE_BYTES if live else 0


def rate_bytes_per_s(attempt: "Attempt") -> float | None:
    """Return the copy rate over the completed rounds or, before the first ends, the rate so far."""
    rounds = attempt.get("rounds") or []
    live = attempt.get("live")
    if live and is_fetching(attempt):
        fetched_bytes = sent_bytes(attempt) - sum(round_["pages"] for round_ in rounds) * PAGE_BYTES
        fetching_s = live["seconds"] - attempt["steps"].get(Step.PULL.value, live["seconds"])
        return fetched_bytes / fetching_s if fetching_s > 0 else None
    seconds = sum(round_["seconds"] for round_ in rounds)
    if seconds > 0:
        return float(sum(round_["pages"] for round_ in rounds) * PAGE_BYTES / seconds)
    began_s = (attempt.get("steps") or {}).get(Step.FIRST_ROUND.value)
    if began_s is None or live is None or not sent_bytes(attempt):
        return None
    seconds = live["seconds"] - began_s  # without the time to reserve and connect
    return float(sent_bytes(attempt) / seconds) if seconds > 0 else None


def fraction(attempt: "Attempt") -> float | None:
    """Return the estimated fraction completed, or None if it is not known yet."""
    if has_ended(attempt):
        return 1.0
    live = attempt.get("live")
    return (live and live["fraction"]) or None


def has_ended(attempt: "Attempt") -> bool:
    """Return whether the outcome is decided and both nodes have cleaned up."""
    return attempt.get("outcome") is not None and attempt.get("ended_at", 0) is not None


def status_line(attempt: "Attempt") -> str:
    """Describe the attempt's current activity in one line."""
    live = attempt.get("live")
    if attempt.get("state") == "Queued":
        return f"queued: {attempt['reason']}".rstrip(".")
    step = current_step(attempt)
    parts = [DESCRIPTIONS.get(step, step) or str(attempt.get("outcome") or "waiting")]
    if step == Step.FIRST_ROUND.value:
        parts.append("round 0")
    elif step == Step.ROUND.value and live and (last := live.get("round")) is not None:
        parts.append(f"round {last + 1}")  # the API reports the last completed round
    if sent := sent_bytes(attempt):
        parts.append(format_size(sent))
    if rate := rate_bytes_per_s(attempt):
        parts.append(format_rate(rate))
    return ", ".join(parts)


def title(attempt: "Attempt") -> str:
    return f"{attempt['vm']} {attempt['source']} -> {attempt['target']}"


class MigrationProgress:
    """Displays running migrations.

    Without a terminal, prints a line for each step, and every few seconds within one.
    """

    def __init__(self, console: rich.console.Console, *, silent: bool = False) -> None:
        self._console, self._silent = console, silent
        self._live = console.is_terminal and not silent
        self._tasks: dict[Any, rich.progress.TaskID] = {}
        self._lines: dict[int, ProgressLines] = {}
        self._progress = rich.progress.Progress(
            rich.progress.TextColumn("{task.description}", markup=False),
            rich.progress.BarColumn(bar_width=24),
            rich.progress.TimeElapsedColumn(),
            rich.progress.TextColumn("{task.fields[doing]}", markup=False),
            console=console,
            auto_refresh=False,
            disable=not self._live,
        )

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

    def update(self, attempts: "Iterable[Attempt]") -> None:
        for attempt in attempts:
            if self._live:
                self._draw(attempt)
            elif not self._silent:
                self._print_line(attempt)
        if self._live:
            self._progress.refresh()

    def _draw(self, attempt: "Attempt") -> None:
        key, part = attempt["attempt"], fraction(attempt)
        if key not in self._tasks:
            self._tasks[key] = self._progress.add_task(title(attempt), total=None, doing="")
        self._progress.update(
            self._tasks[key],
            total=None if part is None else 1.0,
            completed=part or 0.0,
            doing=status_line(attempt),
        )

    def _print_line(self, attempt: "Attempt") -> None:
        lines = self._lines.setdefault(attempt["attempt"], ProgressLines(self._console))
        status = status_line(attempt)
        lines.show(f"{title(attempt)}: {status}", phase=current_step(attempt) or status)
