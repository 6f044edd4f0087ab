"""Types docs/tutorial/live-migration-guide.md into a lab and compares the output with the page."""

from collections.abc import Iterator

import pytest

from tests.guide.transcript import Terminal, Typed, typed
from tests.live.cli import ROOT, Cli
from tests.support.doc_examples import fits
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

TEXT = (ROOT / "docs/tutorial/live-migration-guide.md").read_text(encoding="utf-8")
LINES = list(typed(TEXT))
SECTIONS = dict.fromkeys(step.section for step in LINES)


@pytest.fixture(scope="module")
def played(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[tuple[Typed, str]]]:
    """Each command with its output, up to the first whose output differs from the page."""
    cli = Cli(tmp_path_factory.mktemp("guide"), topology="")
    try:
        yield list(Terminal(cli).play(TEXT))
    finally:
        cli.call("down", "--all", "--yes")


@pytest.mark.parametrize("section", SECTIONS, ids=lambda name: name.lower().replace(" ", "-"))
def test_guide_commands_produce_the_documented_output(
    played: list[tuple[Typed, str]], section: str
) -> None:
    results = [(step, output) for step, output in played if step.section == section]

    different = [
        f"{step.line}\n{output}" for step, output in results if not fits(step.answer, output)
    ]

    assert not different, "\n".join(different)
    expected = [step.line for step in LINES if step.section == section]
    assert [step.line for step, _ in results] == expected, "an earlier section failed"
