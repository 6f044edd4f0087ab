"""The fields of dialogs."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from nicegui import ui

from cli.errors import UsageError
from console.frame.dialog import button
from console.frame.marks import sent_as
from console.model.ordering import Ordering
from protocol.units import parse_rate, parse_size


def text_field(
    label: str, value: str = "", hint: str = "", presets: Iterable[str] = (), *, api: str = ""
) -> ui.input:
    """Add a text field. Each preset gets a button that fills it in.

    Here and below, `api` has the API's names for the field, separated by spaces.
    """
    field = ui.input(label, value=value).props("outlined dense stack-label autocomplete=off")
    if hint:
        field.props["hint"] = hint
    if presets:
        with ui.element().classes("hv-row").style("margin-top: -6px"):
            for preset in presets:
                button(preset, partial(field.set_value, preset), "hv-small")
    return sent_as(field, api)


def text_of(field: ui.input) -> str:
    return str(field.value or "").strip()


def number_of(field: ui.input) -> int:
    """Return the field's whole number. Raises UsageError, which names the field."""
    text = text_of(field)
    if not (text.isascii() and text.isdigit() and len(text) <= 18):
        raise UsageError(f"{field.label}: expected a whole number such as 2, but got {text!r}.")
    return int(text)


def required_text(field: ui.input) -> str:
    """Return the field's text. Raises UsageError, which names the field, if it is empty."""
    if not text_of(field):
        raise UsageError(f"{field.label}: this field is required.")
    return text_of(field)


def size_of(field: ui.input, *, is_optional: bool = False) -> str:
    """Return the field's text, which is a size. Raises UsageError, which names the field."""
    return "" if is_optional and not text_of(field) else _parsable_text(field, parse_size)


def rate_of(field: ui.input) -> str:
    """Return the field's text, which is a rate. Raises UsageError, which names the field."""
    return _parsable_text(field, parse_rate)


def _parsable_text(field: ui.input, parse: Callable[[str], object]) -> str:
    try:
        parse(required_text(field))
    except ValueError as error:
        raise UsageError(f"{field.label}: {error}") from None
    return text_of(field)


def choice_field(label: str, options: Mapping[Any, str], value: Any, *, api: str = "") -> ui.select:
    field = sent_as(ui.select(dict(options), label=label, value=value), api)
    return field.props("outlined dense stack-label options-dense transition-duration=0")


def radio_field(label: str, options: Mapping[Any, str], value: Any, *, api: str = "") -> ui.radio:
    ui.label(label).classes("hv-label")
    field = sent_as(ui.radio(dict(options), value=value), api).props("dense")
    field.props["aria-label"] = label
    return field


def check_field(label: str, value: bool = False) -> ui.checkbox:
    field = ui.checkbox(label, value=value).props("dense")
    field.props["aria-label"] = label
    return field


def hint(text: str) -> ui.label:
    return ui.label(text).classes("hv-muted")


class CheckList:
    """A list of check boxes. `items` maps each name to a remark, and `labels` some to a label."""

    def __init__(
        self,
        label: str,
        items: Mapping[str, str],
        ticked: Collection[str] = (),
        empty: str = "",
        labels: Mapping[str, str] | None = None,
        *,
        api: str = "",
    ) -> None:
        self._label = label
        self._boxes: dict[str, ui.checkbox] = {}
        self.remarks: dict[str, ui.label] = {}
        with ui.element().classes("hv-list").props("role=group") as self.element:
            sent_as(self.element, api).props["aria-label"] = label
            for name, remark in items.items():
                with ui.element().classes("hv-list-row"):
                    self._boxes[name] = check_field((labels or {}).get(name, name), name in ticked)
                    self.remarks[name] = hint(remark)
            if not items:
                with ui.element().classes("hv-list-row"):
                    ui.label(empty)

    @property
    def ticked(self) -> list[str]:
        return [name for name, box in self._boxes.items() if box.value]

    def require(self, noun: str) -> list[str]:
        """Return the ticked names. Raises UsageError if there are none."""
        if not self.ticked:
            raise UsageError(f"{self._label}: select at least one {noun}.")
        return self.ticked


class OrderedCheckList:
    """A list of check boxes with Up and Down buttons, which move the row that has the focus."""

    def __init__(
        self,
        label: str,
        ordering: Ordering,
        remarks: Mapping[str, str],
        on_change: Callable[[Sequence[str]], object] = lambda ticked: None,
    ) -> None:
        self.ordering, self._on_change = ordering, on_change
        self._current = ordering.names[0] if ordering.names else ""
        self._rows: dict[str, ui.element] = {}
        with ui.element().classes("hv-columns"):
            with ui.element().classes("hv-list").props("role=group") as box:
                box.props["aria-label"] = label
                for name in ordering.names:
                    self._add_row(name, remarks.get(name, ""))
            with ui.element().classes("hv-stack"):
                button("Up", lambda: self._move(-1), "hv-repeats")
                button("Down", lambda: self._move(1), "hv-repeats")
        self._select(self._current)

    def _add_row(self, name: str, remark: str) -> None:
        with ui.element().classes("hv-list-row") as row:
            box = check_field(name, name in self.ordering.ticked)
            box.on_value_change(lambda event: self._tick(name, bool(event.value)))
            hint(remark)
        row.on("click", lambda: self._select(name), args=[])
        # Tabbing towards the buttons passes other rows, so the keyboard moves a row directly.
        for key, by in (("up", -1), ("down", 1)):
            row.on(f"keydown.alt.{key}.prevent", partial(self._move_by_key, name, box, by), args=[])
        self._rows[name] = row

    def _select(self, name: str) -> None:
        self._current = name
        for other, row in self._rows.items():
            row.classes(replace="hv-list-row hv-current" if other == name else "hv-list-row")

    def _tick(self, name: str, is_ticked: bool) -> None:
        self._select(name)
        self.ordering = self.ordering.with_tick(name, is_ticked)
        self._on_change(self.ordering.chosen)

    def _move(self, by: int) -> None:
        if self._current:
            self.ordering = self.ordering.moved(self._current, by)
            self._rows[self._current].move(target_index=self.ordering.names.index(self._current))
            self._on_change(self.ordering.chosen)

    def _move_by_key(self, name: str, box: ui.checkbox, by: int) -> None:
        self._select(name)
        self._move(by)
        box.client.run_javascript(f"getHtmlElement({box.id}).focus()")
