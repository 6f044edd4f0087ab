"""Which labs a test has, and how a lab of the user's own fixture passes from test to test."""

import asyncio
import contextlib
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from hvlab.errors import LabError, Refused, Unreachable, is_expected
from hvlab.lab import _OPEN_LABS, Lab

__tracebackhide__ = is_expected


@dataclass(slots=True)
class _Use:
    """How the tests so far have used one lab."""

    fixture: str | None = None
    """The fixture that opened it. That may give its tests another object than the lab."""

    calls_before_test: int | None = None
    """None during the test in which it was opened."""

    healed_ids: list[int] = field(default_factory=list)
    """The faults that ended with the last test. The cluster may not have settled since."""

    is_used: bool = False
    """Whether a test has had it since its last reset."""

    reset_error: str = ""
    """Why that reset failed."""


USES = pytest.StashKey[dict[Lab, _Use]]()
FOLDERS = pytest.StashKey[pytest.TempPathFactory]()


def _uses(config: pytest.Config) -> dict[Lab, _Use]:
    """Return an entry for each open lab."""
    known = config.stash.get(USES, {})
    config.stash[USES] = {lab: known.get(lab) or _Use() for lab in _OPEN_LABS}
    return config.stash[USES]


def fixture_values(item: pytest.Item) -> list[Lab]:
    """Return the labs that fixtures have passed to the test, whether or not they are open."""
    values = (getattr(item, "funcargs", None) or {}).values()
    return [value for value in values if isinstance(value, Lab)]


def labs_of(item: pytest.Item) -> list[Lab]:
    """Return the open labs that the test has got from a fixture, has opened, or has called."""
    return [
        lab
        for lab, use in _uses(item.config).items()
        if use.fixture in _fixture_names(item)
        or lab in fixture_values(item)
        or use.calls_before_test != lab._unawaited.count
    ]


def _fixture_names(item: pytest.Item) -> list[str]:
    """Include those of `request.getfixturevalue`. pytest has no hook for one that is cached."""
    request = getattr(item, "_request", None)
    return [*getattr(item, "fixturenames", ()), *getattr(request, "fixturenames", ())]


def _own_labs_of(item: pytest.Item) -> Iterator[tuple[Lab, _Use]]:
    """Leave out those of `lab` and `cluster`, which `fixtures` prepares and cleans up."""
    uses = _uses(item.config)
    return ((lab, uses[lab]) for lab in labs_of(item) if not lab._is_of_plugin)


def fault_ids_by_lab() -> dict[Lab, set[int]]:
    return {lab: lab._faults.ids() for lab in _OPEN_LABS}


def after_fixture(request: pytest.FixtureRequest, before: dict[Lab, set[int]]) -> None:
    """Record the labs and faults that a fixture has added to `before`, from `fault_ids_by_lab`."""
    for lab, use in _uses(request.config).items():
        if request.scope != "function":
            lab._faults.shared_ids |= lab._faults.ids() - before.get(lab, set())
        if lab not in before and use.fixture is None:
            use.fixture = request.fixturename
            with contextlib.suppress(pytest.FixtureLookupError):  # -p no:tmpdir
                request.config.stash[FOLDERS] = request.getfixturevalue("tmp_path_factory")


def new_folder(config: pytest.Config, name: str) -> Path:
    if folders := config.stash.get(FOLDERS, None):
        return folders.mktemp(name)
    return Path(tempfile.mkdtemp(prefix=f"{name}-"))


def before_test(item: pytest.Item) -> None:
    """Let the labs that earlier tests have used recover from the faults that ended with those.

    A test may get a lab without declaring it, so every used lab is reset.
    """
    uses = _uses(item.config)
    for lab, use in uses.items():
        use.calls_before_test = lab._unawaited.count
    declared = dict(_own_labs_of(item))
    for lab, use in uses.items():
        if lab in declared or (use.is_used and lab._baseline is not None):
            ids = use.healed_ids
            use.healed_ids = []
            lab._faults.forget(ids)
            with contextlib.suppress(Refused, Unreachable):  # the last test has stopped the lab
                lab._heal_ids(ids)
            use.is_used = False
            use.reset_error = _reset(lab)
            use.calls_before_test = lab._unawaited.count
            if not use.reset_error:
                lab._begin_check()
    if errors := missed_resets(item):
        raise pytest.fail.Exception("\n".join(errors), pytrace=False)


def missed_resets(item: pytest.Item) -> list[str]:
    return [use.reset_error for _, use in _own_labs_of(item) if use.reset_error]


def _reset(lab: Lab) -> str:
    """Return why that failed, or an empty text."""
    if lab._baseline is None:
        return ""
    lab._conclude_check(needs_evidence=False)  # the reset is no disruption of the next test
    with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the tests
        error = thread.submit(asyncio.run, lab._reset(lab._baseline)).exception()
    if isinstance(error, LabError):
        return f"{lab.name} was not reset: {error}"
    if error is not None:
        raise error
    return ""


def after_test(item: pytest.Item) -> None:
    """Keep a test's armed faults from the next test, and check what happens until then."""
    for lab, use in _own_labs_of(item):
        use.is_used = True
        use.healed_ids = lab._faults.end_test()
        lab._transcripts.clear()
        with contextlib.suppress(LabError):  # the next test tries again, and gets the error
            lab._begin_check()
