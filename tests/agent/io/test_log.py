"""The agent's log writes one line per event, whatever its fields contain."""

import pytest

from agent.io.log import Logger, format_line


def test_a_line_has_its_level_its_event_and_its_fields_in_order() -> None:
    line = format_line("info", "link-up", {"part": "link", "address": "10.0.0.1:3343"})

    assert line.split() == ["[info", "]", "link-up", "address=10.0.0.1:3343", "part=link"]


@pytest.mark.parametrize("value", ["two words", "a=b", "new\nline", "", "\x1b[31m", "it's"])
def test_ambiguous_or_unprintable_values_are_quoted(value: str) -> None:
    line = format_line("warning", "refused", {"reason": value})

    assert line.endswith(f"reason={value!r}")
    assert line.isprintable()


def test_multiline_event_is_logged_on_one_line() -> None:
    assert "\n" not in format_line("error", "one\ntwo", {})


def test_fields_that_are_bound_once_are_in_every_line(capsys: pytest.CaptureFixture[str]) -> None:
    log = Logger(part="source")

    log.info("begun", attempt=7)
    log.log("error", "broken")

    first, second = capsys.readouterr().err.splitlines()
    assert first.endswith("attempt=7 part=source")
    assert second.endswith("part=source")


def test_messages_below_minimum_level_are_dropped(capsys: pytest.CaptureFixture[str]) -> None:
    Logger().debug("unreachable")

    assert capsys.readouterr().err == ""
