"""The live migration guide from its first step to its last, typed on a lab:
docs/tutorial/live-migration-guide.md.
"""

from collections.abc import Iterator

import pytest

from tests.guide.transcript import Terminal, Typed, fits, typed
from tests.live.cli import ROOT, Cli

TEXT = (ROOT / "docs/tutorial/live-migration-guide.md").read_text(encoding="utf-8")
LINES = list(typed(TEXT))
SECTIONS = dict.fromkeys(one.section for one in LINES)


@pytest.fixture(scope="module")
def played(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[tuple[Typed, str]]]:
    """Every line with its answer, up to the first that is answered otherwise."""
    cli = Cli(tmp_path_factory.mktemp("guide"), topology="")
    try:
        yield list(Terminal(cli).play(TEXT))
    finally:
        cli.call("down", "--all")


@pytest.mark.parametrize("section", SECTIONS, ids=lambda name: name.lower().replace(" ", "-"))
def test_the_guide_is_played(played: list[tuple[Typed, str]], section: str) -> None:
    here = [(one, said) for one, said in played if one.section == section]

    others = [f"{one.line}\n{said}" for one, said in here if not fits(one.answer, said)]

    assert not others, "\n".join(others)
    wanted = [one.line for one in LINES if one.section == section]
    assert [one.line for one, _ in here] == wanted, "a line above was answered otherwise"
