"""Collects the site's files under their paths in the repository, so that relative links hold.

It has every page of the manual, and whatever they link to. A browser would download a linked
program or YAML file, so each of those, and each linked folder, gets a page that shows the text.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from tests.rigs.manual.markdown import fence

PAGES = ("*.md", "docs/**/*.md", "compose/*.md")
IMAGES = (".png", ".svg", ".jpg", ".gif")
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```$|`[^`\n]+`|\]\((?P<file>[^):#\s]+)(?P<anchor>#[^)\s]*)?\)",
    re.MULTILINE | re.DOTALL,
)
"""Matches code too, so that what looks like a link in it is passed over."""


class BrokenLink(Exception):
    """A link leads to no file of the repository."""


def target_of(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def page_for(source: Path) -> Path:
    """Return the path of the page that shows a file or a folder. Hidden files are not built."""
    return Path(
        *(part.lstrip(".") for part in source.parent.parts), f"{source.name.lstrip('.')}.md"
    )


def listing(root: Path, source: Path) -> Iterator[str]:
    yield "---\nsearch:\n  exclude: true\n---"
    yield f"# `{source}`"
    if (root / source).is_file():
        yield _code(root / source)
        return
    for file in sorted((root / source).iterdir()):
        if file.is_file():
            yield f"## `{file.name}`"
            yield _code(file)


def _code(file: Path) -> str:
    language = file.suffix.removeprefix(".") or "text"
    return fence(language, file.read_text(encoding="utf-8"))


class Sources:
    """The files of the site, by their paths. Raises BrokenLink."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.pages: dict[Path, str] = {}
        self.listings: dict[Path, str] = {}
        self.images: set[Path] = set()
        for pattern in PAGES:
            for file in sorted(root.glob(pattern)):
                self._add_page(file.relative_to(root))

    def _add_page(self, page: Path) -> None:
        if page not in self.pages:
            self.pages[page] = ""  # pages link to each other
            text = (self._root / page).read_text(encoding="utf-8")
            self.pages[page] = CODE_OR_LINK.sub(lambda match: self._follow(page, match), text)

    def _follow(self, page: Path, match: re.Match[str]) -> str:
        """Add the link's target, and return the link as the site needs it."""
        if match["file"] is None:
            return match[0]
        target = target_of(page, match["file"])
        if target.is_absolute() or ".." in target.parts or not (self._root / target).exists():
            raise BrokenLink(f"{page} links to {match['file']}, which is not in the repository")
        if target.suffix == ".md":
            self._add_page(target)
            return match[0]
        if target.suffix in IMAGES:
            self.images.add(target)
            return match[0]
        shown = page_for(target)
        self.listings[shown] = "\n\n".join(listing(self._root, target)) + "\n"
        return f"]({os.path.relpath(shown, page.parent)}{match['anchor'] or ''})"
