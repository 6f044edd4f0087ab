"""Names and marks the field of a dialog that an error is about."""

from typing import TypeVar

from nicegui import ui

from cli.errors import CliError
from console.model.refusals import ChangeRefused, label_at_fault, with_labels

API_NAMES = "data-api-names"
INVALID = "aria-invalid=true"

Field = TypeVar("Field", bound=ui.element)


def sent_as(field: Field, names: str) -> Field:
    """Declare the names that the API has for a field, in requests and messages, between spaces."""
    field.props[API_NAMES] = names
    return field


def _label_of(element: ui.element) -> str:
    if isinstance(element, ui.tab | ui.button):
        return ""
    return str(element.props.get("label") or element.props.get("aria-label") or "")


def clear_marks(body: ui.element) -> None:
    for element in body.descendants():
        if "hv-invalid" in element.classes:
            element.classes(remove="hv-invalid").props(remove=INVALID)


def mark_field(body: ui.element, error: CliError) -> str:
    """Mark the field in `body` that `error` is about, if any. Return the message to show.

    An error that the dialog itself has raised is about the field whose label it starts with.
    """
    fields = [element for element in body.descendants() if _label_of(element)]
    message = str(error)
    if isinstance(error, ChangeRefused):
        labels = {
            name: _label_of(field)
            for field in fields
            if field.visible  # a hidden field may share a name with the one that is used instead
            for name in field.props.get(API_NAMES, "").split()
        }
        label = label_at_fault(error, labels)
        message = with_labels(message, label, labels) if label else message
    else:
        label, _, _ = message.partition(": ")
    for field in fields:
        if _label_of(field) == label:
            field.classes("hv-invalid").props(INVALID)
            _show_tab_of(field)
    return message


def _show_tab_of(field: ui.element) -> None:
    for panel in field.ancestors():
        panels = next(panel.ancestors(), None)
        if isinstance(panel, ui.tab_panel) and isinstance(panels, ui.tab_panels):
            panels.value = panel.props["name"]
