"""Which labs a test has, and how a lab of the user's own fixture passes from test to test."""

import contextlib
import tempfile
from collections.abc import Set
from dataclasses import dataclass
from pathlib import Path
from weakref import WeakKeyDictionary

import pytest

from hvlab.errors import is_expected
from hvlab.lab import Lab, lifetime_of
from hvlab.lab._lifetime import OPEN, Lifetime
from hvlab.named_clients import NamedClient

__tracebackhide__ = is_expected

FIXTURES = pytest.StashKey[WeakKeyDictionary[Lifetime, str]]()
FOLDERS = pytest.StashKey[pytest.TempPathFactory]()


def _fixtures(config: pytest.Config) -> WeakKeyDictionary[Lifetime, str]:
    """Return the fixture that opened each lab. It may give its tests another object than that."""
    return config.stash.setdefault(FIXTURES, WeakKeyDictionary())


def fixture_values(item: pytest.Item) -> list[Lifetime]:
    """Return the labs that fixtures have passed to the test, whether or not they are open."""
    values = (getattr(item, "funcargs", None) or {}).values()
    return [lifetime_of(value) for value in values if isinstance(value, Lab)]


def labs_of(item: pytest.Item) -> list[Lifetime]:
    """Return the open labs that the test has got from a fixture, has opened, or has called."""
    return [
        lab
        for lab in OPEN
        if _fixtures(item.config).get(lab) in _fixture_names(item)
        or lab in fixture_values(item)
        or lab.is_called
    ]


def _fixture_names(item: pytest.Item) -> list[str]:
    """Include those of `request.getfixturevalue`. pytest has no hook for one that is cached."""
    request = getattr(item, "_request", None)
    return [*getattr(item, "fixturenames", ()), *getattr(request, "fixturenames", ())]


def _own_labs_of(item: pytest.Item) -> list[Lifetime]:
    """Leave out those of `lab` and `cluster`, which `fixtures` prepares and cleans up."""
    return [lab for lab in labs_of(item) if not lab.is_of_plugin]


@dataclass(frozen=True, slots=True)
class Holdings:
    """What a lab has that would end with a test."""

    fault_ids: Set[int] = frozenset()
    clients: Set[NamedClient] = frozenset()


def holdings_by_lab() -> dict[Lifetime, Holdings]:
    return {lab: Holdings(lab.faults.ids(), set(lab.clients.all)) for lab in OPEN}


def after_fixture(request: pytest.FixtureRequest, before: dict[Lifetime, Holdings]) -> None:
    """Record what a fixture has added to `before`, from `holdings_by_lab`."""
    fixtures = _fixtures(request.config)
    for lab in list(OPEN):
        if request.scope != "function":
            earlier = before.get(lab, Holdings())
            lab.faults.shared_ids |= lab.faults.ids() - earlier.fault_ids
            lab.clients.shared |= set(lab.clients.all) - earlier.clients
        if lab not in before and lab not in fixtures:
            fixtures[lab] = request.fixturename or ""
            remember_folders(request)


def remember_folders(request: pytest.FixtureRequest) -> None:
    with contextlib.suppress(pytest.FixtureLookupError):  # -p no:tmpdir
        request.config.stash[FOLDERS] = request.getfixturevalue("tmp_path_factory")


def new_folder(config: pytest.Config, name: str) -> Path:
    if folders := config.stash.get(FOLDERS, None):
        return folders.mktemp(name)
    return Path(tempfile.mkdtemp(prefix=f"{name}-"))


def before_test(item: pytest.Item) -> None:
    """Let the labs that earlier tests have used recover from them.

    A test may get a lab without declaring it, so every used lab is reset.
    """
    for lab in OPEN:
        lab.count_calls_from_here()
    declared = _own_labs_of(item)
    for lab in list(OPEN):
        if lab in declared or lab.needs_recovery:
            lab.begin_test()
    if errors := missed_resets(item):
        raise pytest.fail.Exception("\n".join(errors), pytrace=False)


def missed_resets(item: pytest.Item) -> list[str]:
    return [lab.reset_error for lab in _own_labs_of(item) if lab.reset_error]


def after_test(item: pytest.Item) -> None:
    for lab in _own_labs_of(item):
        lab.end_test()
