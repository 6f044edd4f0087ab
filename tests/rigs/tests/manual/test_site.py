"""The site's sources and sidebar. `make manual` builds the site itself, and checks the anchors."""

from pathlib import Path

import pytest

from tests.rigs.manual.markdown import prose, table, unescape_bars
from tests.rigs.manual.site import references
from tests.rigs.manual.site.navigation import navigation
from tests.rigs.manual.site.sources import BrokenLink, Sources


def sources_of(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return Sources(root)


@pytest.mark.parametrize("page", ["README.md", "CHANGELOG.md", "compose/README.md", "docs/a/b.md"])
@pytest.mark.parametrize("link", ["gone.md", "gone.md#top", "gone.yaml", "gone.png", "/etc"])
def test_link_to_a_missing_file_is_refused(tmp_path, page, link):
    with pytest.raises(BrokenLink, match=f"{page} links to {link.partition('#')[0]}"):
        sources_of(tmp_path, {page: f"See [`this`]({link})."})


def test_code_has_no_links(tmp_path):
    text = "`[int](1)`\n\n```powershell\n[int](2)\n```\n"

    assert sources_of(tmp_path, {"README.md": text}).pages == {Path("README.md"): text}


def test_linked_file_gets_a_page_with_its_text(tmp_path):
    files = {"docs/a.md": "[settings](../compose/.env)", "compose/.env": "PORT=80"}

    sources = sources_of(tmp_path, files)

    assert sources.pages[Path("docs/a.md")] == "[settings](../compose/env.md)"
    assert "PORT=80" in sources.listings[Path("compose/env.md")]


def test_sidebar_follows_the_indexes_and_has_each_page_once():
    pages = {
        "README.md": "",
        "CHANGELOG.md": "",
        "docs/README.md": "# Manual\n## Start\n| [A](a.md) | x |\n| [Windows](windows.md) | y |\n",
        "docs/windows.md": "# Windows\n## Tasks\n* [A again](a.md)\n* [B](b.md)\n",
        "docs/a.md": "",
        "docs/b.md": "",
    }

    items = navigation({Path(name): text for name, text in pages.items()})

    windows = [{"Contents": "docs/windows.md"}, {"Tasks": [{"B": "docs/b.md"}]}]
    assert items[2:] == [
        {"Start": [{"A": "docs/a.md"}, {"Windows": windows}]},
        {"Project": ["CHANGELOG.md"]},
    ]


def test_generated_page_needs_its_placeholder():
    with pytest.raises(ValueError, match="is generated"):
        references.complete(Path("docs/reference/incidents.md"), "# Incidents\n")


def test_help_text_stays_text():
    assert prose("<a> * [b] `<c> *`") == r"&lt;a> \* \[b\] `<c> *`"


def test_bar_in_a_cell_is_escaped_only_outside_code():
    text = unescape_bars(table(["type"], [["`a | b` or c | d"]]))

    assert text.splitlines()[-1] == r"| `a | b` or c \| d |"
