"""A rehearsal's findings as workflow commands, which GitHub Actions shows on the script's lines."""

import os
from collections.abc import Iterator
from pathlib import PurePath

from windows.rehearsal.explanation import Explanation, explain
from windows.rehearsal.report import never_ran, printable
from windows.rehearsal.results import Results
from windows.rehearsal.run import Place

MESSAGE_ESCAPES = str.maketrans({"%": "%25", "\n": "%0A"})
PROPERTY_ESCAPES = MESSAGE_ESCAPES | str.maketrans({":": "%3A", ",": "%2C"})


def as_annotations(results: Results, repository: PurePath) -> list[str]:
    """Return one line for each annotation. GitHub expects paths relative to `repository`."""
    script = Place(results.subject.path)
    return [
        _command(level, _location(place, repository) or _location(script, repository), title, text)
        for level, place, title, text in _annotations(results)
    ]


def _annotations(results: Results) -> Iterator[tuple[str, Place, str, str]]:
    """Yield each annotation's level, place, title and text."""
    for explanation in explain(results):
        finding = explanation.finding
        text = "\n".join(f"{label}: {value}" for label, value in explanation.rows())
        yield _level(explanation), finding.place, explanation.title, text
        ignored = finding.ignored
        if ignored and ignored.place != finding.place and not explanation.acceptance:
            text = "\n".join([f"The script went on after: {ignored.message}", *explanation.advice])
            yield "warning", ignored.place, f"cause of the {explanation.title}", text
    if commands := results.never_ran:
        first = Place(commands[0].script, commands[0].line)
        yield "notice", first, "never ran", never_ran(results)
    reasons = [f"{result.case.name}: {result.reason}" for result in results.cases if result.reason]
    if results.reason:
        reasons.insert(0, results.reason)
    if reasons:  # in one annotation, because GitHub shows only a few for each step
        yield "error", Place(), "inconclusive", "\n".join(reasons)


def _level(explanation: Explanation) -> str:
    if explanation.acceptance:
        return "notice"
    return "warning" if explanation.finding.is_warning else "error"


def _location(place: Place, repository: PurePath) -> dict[str, str]:
    """It is empty for a play's inline script, and for a file on a lab's drive or in a library."""
    path = PurePath(os.path.normpath(place.script))
    if not path.is_relative_to(repository):
        return {}
    location = {"file": str(path.relative_to(repository))}
    if place.line:
        location["line"] = str(place.line)
    return location


def _command(level: str, location: dict[str, str], title: str, text: str) -> str:
    properties = ",".join(
        f"{name}={printable(value).translate(PROPERTY_ESCAPES)}"
        for name, value in {**location, "title": title}.items()
    )
    return f"::{level} {properties}::{printable(text).translate(MESSAGE_ESCAPES)}"
