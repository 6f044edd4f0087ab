"""Commands that are not tied to one kind of object."""

from collections.abc import Awaitable, Callable, Iterable
from urllib.parse import unquote

from nicegui import ui

from console.frame.dialog import Dialog, act, confirm
from console.frame.fields import hint, required_text, text_field, text_of
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import FactList
from console.model.cells import WARN
from console.model.panes import Facts
from console.model.state import Data
from console.model.targets import FOLDERS, Target


async def go(page: Page, target: Target) -> None:
    page.go(target)


async def request(
    page: Page, label: str, method: str, path: str, body: Data | None, question: str
) -> None:
    """Send one request, after asking `question` if there is one."""

    async def send() -> None:
        shown = page.target
        reply = await page.api.send(method, path, body)
        if method == "DELETE" and shown.kind in FOLDERS and _names(path, shown):
            page.go(FOLDERS[shown.kind])
        for warning in reply.get("warnings", ()) if isinstance(reply, dict) else ():
            page.notify(warning, WARN)

    if question:
        confirm(page, label, question, "Move" if label[0].isdigit() else label, send)
    else:
        await act(page, label.split(" - ", 1)[-1] if label[0].isdigit() else label, send)


def _names(path: str, target: Target) -> bool:
    """Return whether the API path is that of the object itself, and not of a part of it."""
    return [unquote(part) for part in path.partition("?")[0].split("/")[2:]] == [target.name]


def rename(
    page: Page, title: str, old: str, remark: str, apply: Callable[[str], Awaitable[None]]
) -> None:
    async def submit() -> None:
        if text_of(name) != old:
            await apply(required_text(name))

    with Dialog(page, title, submit, "Rename"):
        name = text_field("New name", old, api="name SharedVolumesRoot").props("autofocus")
        hint(remark)


def show_facts(
    page: Page, container: ui.element, title: str, items: Iterable[tuple[str, str]]
) -> None:
    """Replace the contents of `container` with a box of values."""
    with container.clear():
        FactList(page).show(Facts(title, tuple(items)))


COMMANDS: dict[str, Command] = {"go": go, "request": request}
