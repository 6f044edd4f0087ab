"""Modal dialogs and wizards. A refusal appears inside the dialog, which keeps what was typed."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Self

from nicegui import ui

from cli.errors import CliError, Inconclusive
from console.frame.commands import CommandPane
from console.frame.marks import clear_marks, mark_field
from console.frame.widgets import Notice
from console.model.cells import BAD, WARN, sentence
from console.model.panes import Note
from console.server.preview import Work, record_each

if TYPE_CHECKING:
    from console.frame.page import Page

SUBMIT_ON_ENTER = """(event) => {
    if (event.target.matches("input:not([role=combobox])") && !event.isComposing) emit();
}"""


def button(label: str, on_click: Callable[[], object], style: str = "") -> ui.button:
    made = ui.button(label, on_click=on_click, color=None)
    return made.props("unelevated no-caps :ripple=false").classes(f"hv-button {style}")


def error_note(error: CliError, message: str = "") -> Note:
    text = " ".join([sentence(message or str(error)), *getattr(error, "__notes__", ())])
    if isinstance(error, Inconclusive):
        return Note(WARN, text, title="The outcome is unknown")
    return Note(BAD, text)


class Dialog:
    """A dialog that opens at once. Use it as a context manager to add its fields.

    `on_ok` may raise CliError. Without `on_ok`, there is only a Close button. To show its
    commands, the dialog runs `on_ok` as a preview: see `console.server.preview`.
    """

    def __init__(
        self,
        page: "Page",
        title: str,
        on_ok: Work | None = None,
        ok: str = "OK",
        *,
        style: str = "",
        danger: bool = False,
    ) -> None:
        self.page, self._on_ok = page, on_ok
        self._busy = False
        # A dialog is deleted with the element in which it was created, which may be another dialog.
        with page.client.content:
            self._dialog = ui.dialog(value=True)
        self._dialog.props("no-backdrop-dismiss no-route-dismiss no-shake transition-duration=80")
        self._dialog.props["aria-label"] = title
        self._dialog.on("hide", self._dialog.delete)
        with self._dialog, ui.element().classes(f"hv-dialog {style}"):
            ui.label(title).classes("hv-dialog-title").props("role=heading aria-level=2")
            with ui.element().classes("hv-dialog-main") as self._main:
                self.body = ui.element().classes("hv-dialog-body")
                self.commands = CommandPane(page, self._preview)
            self.body.on("keydown.enter", self.submit, js_handler=SUBMIT_ON_ENTER)
            self._error = ui.element()
            with ui.element().classes("hv-dialog-buttons") as self._buttons:
                toggle = button("Commands", self._toggle_commands, "hv-aside")
                self.ok = button(ok, self.submit, "hv-danger" if danger else "hv-primary")
                self.cancel = button("Cancel" if on_ok else "Close", self.close)
        self.ok.visible = toggle.visible = on_ok is not None
        self.commands.visible &= on_ok is not None
        if danger or on_ok is None:
            self.cancel.props("data-autofocus")

    def __enter__(self) -> Self:
        self.body.__enter__()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.body.__exit__(*exc_info)

    @property
    def is_open(self) -> bool:
        return bool(self._dialog.value) and not self._dialog.is_deleted

    def close(self) -> None:
        if self.is_open:
            self._dialog.close()

    def add_page_list(self, sections: Mapping[str, Iterable[str]]) -> ui.tabs:
        """List pages at the side, under the headings that are the keys of `sections`."""
        with self._main, ui.tabs().props("vertical dense no-caps switch-indicator") as tabs:
            for heading, titles in sections.items():
                ui.label(heading).classes("hv-page-heading")
                for title in titles:
                    ui.tab(title)
        tabs.classes("hv-page-list").move(target_index=0)
        return tabs

    def _toggle_commands(self) -> None:
        self.commands.visible = not self.commands.visible

    async def _preview(self) -> None:
        if self._on_ok is not None:
            await self._on_ok()

    async def act(self, title: str, work: Work) -> None:
        """Make a change that takes effect at once. While commands are shown, show its own first."""
        if self.commands.visible:
            _ask_with_commands(self.page, title, work)
        else:
            await self.attempt(work)

    async def submit(self) -> None:
        if self._on_ok is not None and self.ok.enabled and await self.attempt(self._on_ok):
            self.close()

    async def attempt(self, work: Work) -> bool:
        """Run `work` unless other work is running, and return whether it succeeded."""
        if self._busy or not self.is_open:
            return False
        self._busy = self.commands.is_frozen = True
        self._error.clear()
        clear_marks(self.body)
        self.ok.props("loading")
        try:
            await work()
        except CliError as exc:
            if self.is_open:
                message = mark_field(self.body, exc)
                with self._error:
                    Notice(self.page).classes("hv-dialog-error").show(error_note(exc, message))
            else:  # the user did not wait, but must still learn of it
                show_error(self.page, self._dialog.props["aria-label"], exc)
            return False
        finally:
            self._busy = self.commands.is_frozen = False
            if self.is_open:
                self.ok.props(remove="loading")
        return True


def show_error(page: "Page", title: str, error: CliError) -> None:
    with Dialog(page, title):
        Notice(page).show(error_note(error))


def _ask_with_commands(page: "Page", title: str, work: Work) -> None:
    with Dialog(page, title, work, "Run", style="hv-commands-only") as dialog:
        dialog.commands.visible = True


async def act(page: "Page", title: str, work: Work) -> None:
    """Run an action that has no dialog. If the page shows commands, show them and ask first."""
    if page.shows_commands:
        _ask_with_commands(page, title, work)
    else:
        await work()


def confirm(page: "Page", title: str, text: str, ok: str, on_ok: Work) -> None:
    """Ask before a destructive action. The focus starts on Cancel."""
    with Dialog(page, title, on_ok, ok, danger=True):
        ui.label(text)


@dataclass(frozen=True, slots=True)
class Step:
    title: str
    panel: ui.element
    on_enter: Callable[[], object] | None
    on_next: Work | None
    applies: Callable[[], bool]
    is_final: bool


class Wizard(Dialog):
    """A dialog with pages. Add them with `step`, then call `start`."""

    def __init__(self, page: "Page", title: str) -> None:
        super().__init__(page, title, self._advance, "Next", style="hv-wizard")
        self._steps: list[Step] = []
        self._at = 0
        with self._main:
            self._list = ui.element("ol").classes("hv-steps").props("aria-label=Steps")
        self._list.move(target_index=0)
        with self._buttons:
            self._previous = button("Previous", self._go_back)
        self._previous.move(target_index=1)
        self.ok.props("data-autofocus")

    def step(
        self,
        title: str,
        *,
        on_enter: Callable[[], object] | None = None,
        on_next: Work | None = None,
        applies: Callable[[], bool] = lambda: True,
        is_final: bool = False,
    ) -> ui.element:
        """Add a page and return its container.

        `on_next` may raise CliError to stay on the page. From a final page there is no way back.
        """
        with self.body, ui.element().classes("hv-stack") as panel:
            ui.label(title).classes("hv-heading").props("role=heading aria-level=3")
        self._steps.append(Step(title, panel, on_enter, on_next, applies, is_final))
        return panel

    def start(self) -> None:
        self._show(0)

    async def submit(self) -> None:
        if self.ok.enabled:
            await self.attempt(self._advance)

    async def _preview(self) -> None:
        """Preview the remaining pages. After the last change, the commands stay as they are."""
        steps = self._steps[self._at :]
        self.commands.is_frozen = not any(step.on_next for step in steps)
        await record_each(step.on_next for step in steps if step.on_next and step.applies())

    async def _advance(self) -> None:
        step = self._steps[self._at]
        if step.on_next is not None:
            await step.on_next()
        self.show_next()

    def show_next(self) -> None:
        """Go to the next page that applies, or close after the last."""
        later = [at for at in self._applicable() if at > self._at]
        if not later:
            self.close()
        elif self.is_open:
            self._show(later[0])

    def _go_back(self) -> None:
        earlier = [at for at in self._applicable() if at < self._at]
        if earlier and not self._busy:
            self._error.clear()
            self._show(earlier[-1])

    def _applicable(self) -> list[int]:
        return [at for at, step in enumerate(self._steps) if step.applies()]

    def _show(self, index: int) -> None:
        self._at, current = index, self._steps[index]
        for step in self._steps:
            step.panel.visible = step is current
        self._list.clear()
        with self._list:
            for at in self._applicable():
                with ui.element("li").props("aria-current=step" if at == index else ""):
                    ui.label(self._steps[at].title)
        is_last = current is self._steps[-1]
        self.ok.text = "Finish" if is_last else "Next"
        self._previous.visible = index > 0 and not current.is_final
        self.cancel.visible = not (is_last and current.is_final)
        if current.on_enter is not None:
            with current.panel:
                current.on_enter()
