"""Public surfaces that can be checked without a lab."""

import re

import pytest

from lab.verify.scenarios.aliases import OLD_VERBS
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error
from tests.compatibility.pins import RELEASES, added_by, assert_kept, pinned
from tests.compatibility.surfaces import SURFACES
from tests.support.pwsh import needs_pwsh

SCENARIOS = [
    text for release in RELEASES for text in "\n".join(added_by("scenarios", release)).split("\n\n")
]

RENAMED_WORDS = OLD_VERBS | {
    "weather calm": "noise off",
    "weather rough": "noise on",
    "home": "coordinator-host",
    "anywhere": "any-node",
}
"""The upgrade step of 0.11.0."""

MARKS = dict.fromkeys(("cmdlets", "powershell"), (needs_pwsh, pytest.mark.live))


@pytest.mark.parametrize(
    "name", [pytest.param(surface, marks=MARKS.get(surface, ())) for surface in SURFACES]
)
def test_nothing_was_removed_or_renamed(name):
    assert_kept(pinned(name), SURFACES[name]())


@pytest.mark.parametrize("text", SCENARIOS, ids=lambda text: text.partition("\n")[0][2:])
def test_released_scenario_syntax_is_accepted(text):
    for old, new in RENAMED_WORDS.items():
        text = re.sub(rf"(?<![\w-]){old}(?![\w-])", new, text)

    assert find_error(parse(text)) is None
