"""The C# reads the API's responses by key, and a wrong key gives null, 0 or false without an error.

So each key in its source must be a field of the OpenAPI description, or be listed here.
"""

import json
import re
from pathlib import Path

import pytest

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.openapi import document
from coordinator.io.api.registry import Handlers, routes
from protocol.names import Timing
from protocol.windows.personalities import Feature
from tests.coordinator.store.instant_store import InstantStore
from tests.support.coordinator.api_registry import Nobody

SOURCES = Path(__file__).parents[3] / "windows/pwsh"

READ = re.compile(
    r'(?<!Catalogue)\.(?:Str|Long|Double|Bool|Rows|Strings|Flags<\w+>)\("([^"]*)"\)'
    r'|(?<!\.Groups)(?<=[\w)\]?])\["([a-z][a-z0-9_]*)"\](?! (?:\?\?)?= )'
)
"""A reader of Json.cs, or an index that is neither assigned to nor a regular expression's."""

SNAKE_CASE = re.compile(r'"([a-z][a-z0-9]*(?:_[a-z0-9]+)+)"')
"""Also finds the keys that are passed through a helper, sent in a request, or name a feature."""

CATALOGUE_SETTING = re.compile(r"\bsetting=([a-z]\w*)")

OTHER_KEYS = {
    "a key of `remote_management`, which is a mapping": "PowerShell",
    "keys of the mappings of properties": "DefaultMoveType MoveTypeThreshold Priority",
    "the call log, the journal, and armed faults": (
        "accepted blocks caught_at checked_at error_code fault line missing_names pid run "
        "script takes_effect took_s"
    ),
    "the JSON of hvlab's commands, or of `hvlab shell`": "apis exit_code started_at",
    "a rehearsal's stubs, and the outline of its script": "commands statement_lines",
    "the arguments of a call that `--check` reads": "Name TypeName",
    "an export's file, and requests that the modules read back": "hardware local on",
    "the words of an ACL, which is stored as text": (
        "idle_timeout_s local_port protocol remote remote_port stateful"
    ),
    "what the modules add to rows themselves": "checkpoint_of has_drive_changes is_volume",
    "the groups of a regular expression": "instance set",
    "no keys: a value of `memory`, and a function of libc": "lost inotify_add_watch",
}
"""The keys that are no fields of the API, by what they are instead."""

LISTED = {key for keys in OTHER_KEYS.values() for key in keys.split()}


def found(pattern, text):
    return {match[match.lastindex] for match in pattern.finditer(text)}


def fields_of(part, schemas, seen):
    """Return the fields of all schemas that a part of the description refers to, at any depth."""
    fields = set()
    for name in re.findall(r'"#/components/schemas/([^"]+)"', json.dumps(part)):
        if name not in seen:
            seen.add(name)
            fields |= set(schemas[name].get("properties", ()))
            fields |= fields_of(schemas[name], schemas, seen)
    return fields


@pytest.fixture(scope="module")
def description():
    nobody = Nobody()
    feed = EventStream(InstantStore(), nobody.snapshot)
    return document(routes(Handlers(nobody, feed, Timing())))


@pytest.fixture(scope="module")
def response_fields(description):
    operations = [item for path in description["paths"].values() for item in path.values()]
    responses = [operation["responses"] for operation in operations]
    return fields_of(responses, description["components"]["schemas"], set())


@pytest.fixture(scope="module")
def api_names(description):
    """The fields of responses and requests, and the features."""
    fields = fields_of(description["paths"], description["components"]["schemas"], set())
    return fields | {feature.name.lower() for feature in Feature}


def unknown_keys(pattern, files, known):
    """Return the files by each key in them that is not known."""
    unknown = {}
    for path in SOURCES.rglob(files):
        for key in found(pattern, path.read_text()) - known:
            unknown.setdefault(key, []).append(path.name)
    return unknown


def test_every_key_that_is_read_is_a_field_of_a_response(response_fields):
    assert unknown_keys(READ, "*.cs", response_fields | LISTED) == {}


def test_every_snake_case_literal_is_a_name_of_the_api(api_names):
    assert unknown_keys(SNAKE_CASE, "*.cs", api_names | LISTED) == {}


def test_every_setting_of_the_catalogue_is_a_field(api_names):
    assert unknown_keys(CATALOGUE_SETTING, "*.txt", api_names | LISTED) == {}


def test_every_listed_key_is_needed(response_fields, api_names):
    needed = {
        *unknown_keys(READ, "*.cs", response_fields),
        *unknown_keys(SNAKE_CASE, "*.cs", api_names),
        *unknown_keys(CATALOGUE_SETTING, "*.txt", api_names),
    }
    assert LISTED - needed == set()


@pytest.mark.parametrize(
    "code",
    ['row.Str("nmae")', 'row["nmae"] is null', 'Get(path)?["nmae"]', 'row.Flags<Hold>("nmae")'],
)
def test_misspelt_key_is_found_in_each_kind_of_read(code):
    assert found(READ, code) == {"nmae"}
