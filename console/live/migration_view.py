"""The views of live migrations: the list of all, and the report on one."""

import contextlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

from nicegui import ui

from cli.errors import CliError, RequestRefused
from console.frame.widgets import Grid
from console.live import attempt as report
from console.live import memory_map
from console.live.figure import Figure, card, heading
from console.live.markup import Content, Data, note
from console.live.memory_map import Recording, Recordings
from console.model import cells
from console.model.panes import Row, Table
from console.model.state import ClusterState
from console.model.targets import Target
from protocol.api.attempts import Attempt
from protocol.io import timeouts
from protocol.units import format_duration, format_ms

if TYPE_CHECKING:
    from console.frame.page import Page

POLL_INTERVAL_S = 0.5
REQUEST_TIMEOUT_S = 4.0
LISTED = "/attempts?limit=100"
COLUMNS = ("Attempt", "Virtual machine", "From", "To", "State", "Total time", "Blackout")
STALE_MAP_S = 3.0
NOT_WATCHED = (
    "The source computes the map only while somebody watches. To see it, open this view during a "
    "migration; a rate limit gives you time."
)


class Report:
    """The report on one attempt. While it runs and is seen, this fetches its memory map."""

    def __init__(self, page: "Page", recordings: Recordings) -> None:
        self._page, self._recordings = page, recordings
        self._attempt: Attempt | None = None
        self._why: Data | None = None
        self._problem = ""
        """Why there is no memory map, if the API said so."""

        with ui.element().classes("hv-sections") as self._box:
            self._summary = Figure(page)
            map_card, head = card("Memory")
            with head:
                self._caption = ui.label().classes("hv-muted")
            with map_card:
                self._map = Figure(page)
                with ui.element().classes("lv-replay") as self._replay:
                    ui.label("Replay").classes("hv-muted")
                    self._slider = ui.slider(min=0, max=1, value=0, on_change=self._draw_map)
                    self._slider.props('dense aria-label="Replay the memory map"')
            self._details = Figure(page)
        ui.timer(POLL_INTERVAL_S, self._poll)

    def show(self, attempt: Attempt | None) -> None:
        before, self._attempt = self._attempt, attempt
        self._box.visible = attempt is not None
        if attempt is None:
            return
        if before is None or _key(before) != _key(attempt):
            self._why, self._problem = None, ""
        self._draw()

    def _recording(self) -> Recording:
        assert self._attempt is not None
        return self._recordings.of(_key(self._attempt))

    async def _poll(self) -> None:
        attempt = self._attempt
        if attempt is None or not self._map.is_seen or self._why is not None:
            return
        path = f"/attempts/{attempt['attempt']}"
        with contextlib.suppress(CliError, TimeoutError):  # the page's banner reports lost contact
            async with timeouts.timeout(REQUEST_TIMEOUT_S):
                if report.is_running(attempt):
                    await self._fetch_map(attempt, f"{path}/memory")
                else:
                    why = await self._page.api.get(f"{path}/why")
                    self._why = why if self._is_shown(attempt) else None
        self._page.refresh()  # with the rest of the page, as each update costs the browser time

    async def _fetch_map(self, attempt: Attempt, path: str) -> None:
        try:
            memory_map = await self._page.api.get(path)
        except RequestRefused:
            return
        self._recordings.of(_key(attempt)).add(memory_map)

    def _is_shown(self, attempt: Attempt) -> bool:
        return self._attempt is not None and _key(self._attempt) == _key(attempt)

    def _draw(self) -> None:
        assert self._attempt is not None
        frames, is_running = self._recording().frames, report.is_running(self._attempt)
        self._summary.show(report.render_summary(self._attempt))
        current = frames[-1] if frames and is_running else None
        self._details.show(report.render_details(self._attempt, current, self._why))
        self._replay.visible = not is_running and len(frames) > 1
        if self._replay.visible and self._slider.props["max"] != len(frames) - 1:
            self._slider.props["max"] = len(frames) - 1
            self._slider.value = len(frames) // 2
        elif not self._replay.visible and self._slider.props["max"] != 1:
            self._slider.props["max"], self._slider.value = 1, 0
        self._draw_map()

    def _draw_map(self) -> None:
        assert self._attempt is not None
        frames, is_running = self._recording().frames, report.is_running(self._attempt)
        content: Content
        if not frames:
            waiting = "The map appears when the source starts to copy."
            caption, content = "", note(self._problem or (waiting if is_running else NOT_WATCHED))
        else:
            at = len(frames) - 1 if is_running else min(int(self._slider.value), len(frames) - 1)
            frame = frames[at]
            caption, content = memory_map.describe(frame), memory_map.render(frame)
            if not is_running:
                caption = f"Replay, {at + 1} of {len(frames)}: {caption}"
            elif frame["age_s"] > STALE_MAP_S:
                caption += f" (out of date by {frame['age_s']:.0f} s)"
        self._caption.text = caption
        self._map.show(content)


def _key(attempt: Attempt) -> tuple[int, float]:
    """Identify an attempt. Its number alone repeats in other clusters and after a restore."""
    return attempt["attempt"], attempt["asked_at"]


def _newest(streamed: Attempt | None, fetched: Attempt | None) -> Attempt | None:
    """Prefer the streamed record while it runs, and then the polled, which gets late additions."""
    return streamed if fetched is None or (streamed and report.is_running(fetched)) else fetched


class MigrationView:
    def __init__(self, page: "Page", target: Target, recordings: Recordings) -> None:
        self._page = page
        is_number = target.name.isascii() and target.name.isdigit() and len(target.name) < 10
        self._number = int(target.name) if is_number else 0
        self.needs: Sequence[str] = (f"/attempts/{self._number}",)
        heading(f"Live migration {target.name}", "As it runs, and afterwards.")
        self._missing = ui.label("The cluster has no record of this migration.").classes("hv-muted")
        self._report = Report(page, recordings)

    def update(self) -> None:
        state = self._page.state
        attempt = _newest(state.attempts.get(self._number), state.details.get(self.needs[0]))
        self._missing.visible = attempt is None
        self._report.show(attempt)


class MigrationsView:
    """The report on the running or else the newest attempt, and the list of all."""

    needs: Sequence[str] = (LISTED,)

    def __init__(self, page: "Page", recordings: Recordings) -> None:
        self._page = page
        heading("Live Migrations", "Follows the newest migration. All are listed at the end.")
        with ui.element().classes("hv-sections"):
            self._report = Report(page, recordings)
            self._grid = Grid(page)

    def update(self) -> None:
        attempts = known_attempts(self._page.state)
        empty = "No VM has been migrated yet. Right-click a running VM to migrate it."
        self._grid.show(Table("Attempts", COLUMNS, attempts, _row, empty))
        running = (attempt for attempt in attempts if attempt["live"])
        self._report.show(next(running, attempts[0] if attempts else None))


def known_attempts(state: ClusterState) -> list[Attempt]:
    """Return the attempts that were streamed or listed, newest first."""
    rows: list[Attempt] = state.details.get(LISTED, [])
    listed = {row["attempt"]: row for row in rows}
    numbers = sorted({*listed, *state.attempts}, reverse=True)
    return [attempt for n in numbers if (attempt := _newest(state.attempts.get(n), listed.get(n)))]


def _row(attempt: Attempt) -> Row:
    number, total_s, blackout_s = attempt["attempt"], attempt["total_s"], attempt["blackout_s"]
    state = attempt["outcome"] or ("queued" if attempt["state"] == "Queued" else "Running")
    return Row(
        str(number),
        (
            cells.Cell(str(number), link=Target("migration", str(number))),
            attempt["vm"],
            attempt["source"],
            attempt["target"] or "-",
            cells.state_cell(state, report.outcome_label(state)),
            cells.Cell("-" if total_s is None else format_duration(total_s), order=total_s or 0),
            cells.Cell(format_ms(blackout_s), order=blackout_s or 0),
        ),
        Target("migration", str(number)),
    )
