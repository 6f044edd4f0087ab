"""The pytest plugin: the `lab` and `cluster` fixtures, and the `hvlab` marker that configures them.

The fixtures are synchronous, so they work in both modes of pytest-asyncio.
"""

import contextlib
import json
import re
import shutil
from collections.abc import Generator, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from hvlab._failure_report import sections
from hvlab.errors import Inconclusive, LabError, Violated, is_expected
from hvlab.gaps import Gap
from hvlab.io.command import Command
from hvlab.io.journal import JournalReader
from hvlab.lab import _UNCHECKED, Lab

__tracebackhide__ = is_expected

MARKER = (
    "hvlab(nodes=3, topology=..., personality=..., strict=False, fabric=..., relay=False, "
    "winrm=False, check=False, compare_memory=True): configure the `lab` and `cluster` fixtures"
)
USED = pytest.StashKey[list[tuple[Lab, pytest.TempPathFactory]]]()
FAILED = pytest.StashKey[bool]()
SEEN_LINES = pytest.StashKey[set[str]]()
GAP_READERS = pytest.StashKey[dict[Path, JournalReader]]()
GAP = "hvlab gap"
HIDDEN = "hvlab hidden marker"
UNCHECKED = "hvlab not checked"
IGNORED = "hvlab ignored"
IGNORED_EVENT = re.compile(r'^.* text=("(?:[^"\\]|\\.)*") id=9160 .*$', re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("hvlab").addoption(
        "--hvlab-fabric",
        choices=("loopback", "netns", "compose"),
        help="the fabric of every lab whose marker names none",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fail a test that passed despite a violation, an unfired fault or a call never awaited."""
    try:
        yield
    except Exception as failure:
        for lab, _ in item.stash.get(USED, []):
            lab._add_violations(failure)
        raise
    try:
        for lab in _labs_among_fixtures(item):
            lab._unawaited.conclude()
        for lab, _ in item.stash.get(USED, []):
            if not lab._conclude():
                item.stash[FAILED] = True  # the next test must not get a lab that is still broken
    except (Inconclusive, Violated) as error:
        message = f"{type(error).__name__}: {error}"
        raise pytest.fail.Exception(message, pytrace=False) from None


def _labs_among_fixtures(item: pytest.Item) -> list[Lab]:
    """Return the test's labs, including those of the user's own fixtures."""
    values = (getattr(item, "funcargs", None) or {}).values()
    return [value for value in values if isinstance(value, Lab)]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add what happened in a failed test's labs to the report, and save their logs."""
    report = yield
    for lab, _ in item.stash.get(USED, []):
        report.user_properties += _gap_properties(lab, item.config.stash)
    while _UNCHECKED:
        report.user_properties.append((UNCHECKED, _UNCHECKED.popleft()))
    if not report.passed:
        for lab in _labs_among_fixtures(item):
            lab._unawaited.forget()  # or the next test of a shared lab would be blamed
    if report.failed:
        item.stash[FAILED] = True
        for lab in _labs_among_fixtures(item):
            if lab.api and lab.logs.is_dir():
                report.sections.extend(sections(lab))
        for lab, folders in item.stash.get(USED, []):
            if lab.logs.is_dir():  # otherwise it has stopped, and its logs were saved earlier
                lab._fetch_logs()
                saved = shutil.copytree(lab.logs, folders.mktemp(lab.name) / "logs")
                for number, (_, transcript) in enumerate(lab._transcripts, start=1):
                    (saved / f"script-{number}.txt").write_bytes(transcript)
                report.sections.append((f"logs of {lab.name}", f"saved in {saved}"))
    return report


def _gap_properties(lab: Lab, stash: pytest.Stash) -> Iterator[tuple[str, str]]:
    """Yield a report's properties for the gaps that scripts have met since the last report."""
    readers = stash.setdefault(GAP_READERS, {})
    reader = readers.setdefault(lab.logs, JournalReader(lab.logs, "gaps"))
    gaps = [Gap.from_json(entry) for entry in reader.read()]
    for gap in gaps:
        yield GAP, str(gap)
    for text in _ignored_settings(lab, stash.setdefault(SEEN_LINES, set())):
        yield IGNORED, text
        if all(gap.message != text for gap in gaps):  # the user's own pwsh has no journal
            yield GAP, f"ignored: {text}"


def _ignored_settings(lab: Lab, seen: set[str]) -> Iterator[str]:
    """Yield the new events about ignored settings. The log has them even if the API is down."""
    for log in lab.logs.glob("*.log"):
        with contextlib.suppress(OSError, ValueError):
            text = log.read_text(errors="replace")
            for match in IGNORED_EVENT.finditer(text) if " id=9160 " in text else ():
                if match[0] not in seen:
                    seen.add(match[0])
                    yield json.loads(match[1])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    _summarize(terminalreporter, GAP, "gaps between hvlab and Windows")
    _summarize(terminalreporter, UNCHECKED, "what hvlab could not check")
    _summarize(terminalreporter, HIDDEN, "warning: one hvlab marker hides another")


def _summarize(terminalreporter: pytest.TerminalReporter, kind: str, title: str) -> None:
    """List each value of a property with its tests. Python's warnings may be errors or ignored."""
    tests_by_text: dict[str, dict[str, None]] = {}
    for reports in terminalreporter.stats.values():
        for report in reports:
            for name, text in getattr(report, "user_properties", ()):
                if name == kind:
                    tests_by_text.setdefault(text, {})[report.nodeid] = None
    if tests_by_text:
        terminalreporter.section(title, yellow=True)
    for text, tests in tests_by_text.items():
        terminalreporter.line("\n    ".join((text, *tests)))


@pytest.fixture
def lab(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, _command: Command
) -> Iterator[Lab]:
    """A lab dedicated to this test, which may change or break it freely."""
    with _create_lab(_marker_options(request), _command) as lab:
        _register_lab(request, lab, tmp_path_factory)
        yield lab
        lab._abandon()  # what is left belongs to a test that failed or was skipped


@pytest.fixture
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, _shared: "Shared"
) -> Iterator[Lab]:
    """A lab shared by consecutive tests, each of which must leave it as it found it.

    It is restarted after a failed test, and when a test's marker asks for a different lab.
    """
    lab = _shared.lab(_marker_options(request))
    _register_lab(request, lab, tmp_path_factory)
    lab._begin_check()
    yield lab
    is_reusable = not request.node.stash.get(FAILED, False) and not lab._faults.active
    try:
        if is_reusable:
            lab._heal_own_faults()
    except LabError:
        is_reusable = False
    if not is_reusable:
        lab._abandon()
        _shared.end()
    lab._faults.all.clear()
    lab._transcripts.clear()


@pytest.fixture(scope="session")
def _command() -> Iterator[Command]:
    """The process that starts all labs of this session, so that only the first pays the import
    time.
    """
    command = Command()
    yield command
    command.end()


@pytest.fixture(scope="session")
def _shared(_command: Command) -> Iterator["Shared"]:
    shared = Shared(_command)
    yield shared
    shared.end()


class Shared:
    """Holds the lab behind the `cluster` fixture and reuses it while the marker's arguments
    match.
    """

    def __init__(self, command: Command) -> None:
        self._command = command
        self._lab: Lab | None = None
        self._options: Mapping[str, Any] = {}
        self._open = contextlib.ExitStack()

    def lab(self, options: Mapping[str, Any]) -> Lab:
        if self._lab is None or options != self._options:
            self.end()
            self._lab, self._options = (
                self._open.enter_context(_create_lab(options, self._command)),
                options,
            )
        return self._lab

    def end(self) -> None:
        self._lab = None
        self._open.close()


def _marker_options(request: pytest.FixtureRequest) -> Mapping[str, Any]:
    """Return the keyword arguments of the test's closest `hvlab` marker."""
    marker = request.node.get_closest_marker("hvlab")
    if marker is not None and marker.args:
        raise pytest.UsageError(f"the hvlab marker takes only keyword arguments: {MARKER}")
    options = {} if marker is None else dict(marker.kwargs)
    size = {"nodes", "topology"}  # either replaces the other
    replaced = options.keys() | (size if options.keys() & size else set())
    names = {name for other in request.node.iter_markers("hvlab") for name in other.kwargs}
    if hidden := ", ".join(sorted(names - replaced)):
        text = f"Only the closest marker counts, so {hidden} had no effect: repeat it there."
        request.node.user_properties.append((HIDDEN, text))
    if fabric := request.config.getoption("hvlab_fabric", None):
        options["fabric"] = options.get("fabric") or fabric
    return options


def _create_lab(options: Mapping[str, Any], command: Command) -> Lab:
    try:
        return Lab(**options, _command=command)
    except (TypeError, ValueError) as exc:
        raise pytest.UsageError(f"invalid hvlab marker ({exc}): {MARKER}") from exc


def _register_lab(
    request: pytest.FixtureRequest, lab: Lab, folders: pytest.TempPathFactory
) -> None:
    request.node.stash.setdefault(USED, []).append((lab, folders))
