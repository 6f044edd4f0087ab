"""Builds HTML and SVG in which every string is text, unless `tag` made it."""

from collections.abc import Iterable
from html import escape
from typing import Any, TypeAlias

Data = dict[str, Any]
Content: TypeAlias = "str | Iterable[Content] | None"

GOOD, WARNING, BAD, IDLE, BUSY = "good", "warning", "bad", "idle", "busy"
SYMBOLS = {
    GOOD: "check_circle",
    WARNING: "warning",
    BAD: "cancel",
    IDLE: "radio_button_unchecked",
    BUSY: "sync",
}
"""Each tone has a symbol, so that no state is told by colour alone."""


class Markup(str):
    """Finished markup. Any operation on it gives a plain string, which is escaped again."""

    __slots__ = ()


def tag(name: str, /, *content: Content, **attributes: object) -> Markup:
    """Return an element such as `div.card.wide`. Its classes get the prefix `lv-`.

    An underscore in an attribute's name becomes a hyphen. Attributes that are None are omitted.
    """
    element, *classes = name.split(".")
    if classes := [f"lv-{each}" for each in classes if each]:
        attributes["class"] = " ".join(classes)
    pairs = "".join(
        f' {key.replace("_", "-")}="{escape(str(value))}"'
        for key, value in attributes.items()
        if value is not None
    )
    return Markup(f"<{element}{pairs}>{join(content)}</{element}>")


def join(content: Content) -> Markup:
    if isinstance(content, Markup):
        return content
    if content is None or isinstance(content, str):
        return Markup(escape(content or ""))
    return Markup("".join(join(part) for part in content))


def icon(name: str, tone: str = "") -> Markup:
    """Return a Material icon. It is hidden from screen readers, so words must accompany it."""
    return tag(f"i.icon.{tone}", data_icon=name, aria_hidden="true")


def symbol(tone: str) -> Markup:
    return icon(SYMBOLS[tone], tone)


def badge(tone: str, text: str) -> Markup:
    return tag(f"span.badge.{tone}", symbol(tone), text)


def section(title: str, *content: Content, wide: bool = False) -> Markup:
    name = "section.section.wide" if wide else "section.section"
    return tag(name, tag("h3", title), content, aria_label=title)


def note(text: str) -> Markup:
    return tag("p.note", text)


def table(
    headings: Iterable[Content], rows: Iterable[Iterable[Content]], style: str = ""
) -> Markup:
    """Return a table whose first column labels the rows. Style `bars` widens the second."""
    head = tag("tr", (tag("th", heading, scope="col") for heading in headings))
    body = (
        tag("tr", tag("th", first, scope="row"), (tag("td", cell) for cell in rest))
        for first, *rest in rows
    )
    return tag(f"table.table.{style}", tag("thead", head), tag("tbody", body))


def bar(share: float, kind: str = "sent", offset: float = 0.0) -> Markup:
    """Return a horizontal bar over `share` of its track. The figure must stand beside it."""
    style = f"margin-left:{offset:.1%};width:{min(max(share, 0.0), 1.0):.1%}"
    fill = tag(f"span.fill.{kind}", style=style) if share > 0 else None
    return tag("span.bar", fill, aria_hidden="true")
