"""Reads the sidebar from the manual's indexes.

Each `##` heading of an index is a section. Its pages are the links with which a table row or a list
item begins. A page appears only where it is first listed.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from tests.rigs.manual.site.sources import target_of

HOME = Path("README.md")
INDEXES = (Path("docs/README.md"), Path("docs/windows.md"), Path("docs/internals/README.md"))
ENTRY = re.compile(r"^[|*] \[([^\]]+)\]\(([^)#:]+)\)", re.MULTILINE)

Item = dict[str, Any]
"""A title, with the path of a page or a list of further items."""


def navigation(pages: Mapping[Path, str]) -> list[Item]:
    main_index = INDEXES[0]
    unlisted = dict.fromkeys(page for page in pages if page not in (HOME, main_index))

    def sections(index: Path) -> Iterator[Item]:
        for section in pages[index].split("\n## ")[1:]:
            heading, _, body = section.partition("\n")
            if items := list(entries(index, body)):
                yield {heading: items}

    def entries(index: Path, body: str) -> Iterator[Item]:
        for title, link in ENTRY.findall(body):
            page = target_of(index, link)
            if page not in unlisted:
                continue
            del unlisted[page]
            if page in INDEXES:
                yield {title: [{"Contents": str(page)}, *sections(page)]}
            else:
                yield {title.replace("`", ""): str(page)}

    items = [{"hvlab": str(HOME)}, {"Contents": str(main_index)}, *sections(main_index)]
    return [*items, {"Project": [str(page) for page in sorted(unlisted)]}]
