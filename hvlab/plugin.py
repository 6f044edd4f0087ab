"""The pytest plugin: the `lab` and `cluster` fixtures, and the `hvlab` marker that configures them.

The fixtures are synchronous, so they work in both modes of pytest-asyncio. Every pytest run
loads this module, so it imports the rest of hvlab only for a test that may have a lab. It must
work with pytest 7.2 and later.
"""

import contextlib
import sys
from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING

import pytest

from hvlab._plugin.hook_wrapper import hook_wrapper
from hvlab._plugin.names import (
    GAP,
    KEPT,
    MARKER,
    OUTAGE,
    OVERDUE,
    REBUILD_VARIABLE,
    REFUSED,
    SLOW,
    UNCHECKED,
    WARNING,
)
from hvlab._plugin.progress import printers

if TYPE_CHECKING:
    from hvlab._plugin.fixtures import Shared
    from hvlab._shared import Command
    from hvlab.lab import Lab


def __tracebackhide__(failure: object) -> bool:
    errors = sys.modules.get("hvlab.errors")  # without it, the failure cannot be one of a lab
    return errors is not None and errors.is_expected(failure)


IS_RUNNING = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("hvlab").addoption(
        "--hvlab-fabric",
        choices=("loopback", "netns", "compose"),
        help="the fabric of every lab whose marker names none",
    )
    parser.getgroup("hvlab").addoption(
        "--hvlab-accelerator",
        choices=("tcg", "kvm"),
        help="how Linux guests run in every lab whose topology does not say: emulated or under KVM",
    )
    parser.getgroup("hvlab").addoption(
        "--hvlab-rebuild",
        action="store_true",
        help="run the set-up of every lab, and replace the labs that earlier runs have kept",
    )
    parser.getgroup("hvlab").addoption(
        "--hvlab-client",
        metavar="NAME",
        help="run the tests as a client of this name on the network of each lab's Linux guests; "
        "they then reach nothing outside their labs",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    if name := getattr(early_config.known_args_namespace, "hvlab_client", None):
        from hvlab._plugin.own_network import enter_own_network

        enter_own_network(name)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER)
    if config.getoption("hvlab_client", None) and "hvlab._plugin.own_network" not in sys.modules:
        raise pytest.UsageError(
            "--hvlab-client needs the plugin before any conftest.py: pass -p hvlab.plugin"
        )
    # Through the environment, these also reach the labs of the user's own fixtures.
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    if accelerator := config.getoption("hvlab_accelerator", None):
        from hvlab._shared import ACCELERATOR_VARIABLE

        patch.setenv(ACCELERATOR_VARIABLE, accelerator)
    if config.getoption("hvlab_rebuild", False):
        patch.setenv(REBUILD_VARIABLE, "1")

    def print_progress(text: str) -> None:
        capture = config.pluginmanager.get_plugin("capturemanager")
        with capture.global_and_fixture_disabled() if capture else contextlib.nullcontext():
            print(f"\n{text}", file=sys.stderr, flush=True)

    printers.append(print_progress)
    config.add_cleanup(lambda: printers.remove(print_progress))


def _may_have_labs() -> bool:
    return "hvlab.lab" in sys.modules


@hook_wrapper
def pytest_fixture_setup(request: pytest.FixtureRequest) -> Generator[None, object, object]:
    before = {}
    with contextlib.ExitStack() as stack:
        if _may_have_labs():
            from hvlab._plugin.failed_set_up import keeping_evidence
            from hvlab._plugin.lab_uses import holdings_by_lab

            before = holdings_by_lab()
            stack.enter_context(keeping_evidence(request))
        value = yield
    if _may_have_labs():
        from hvlab._plugin.lab_uses import after_fixture

        after_fixture(request, before)
    return value


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Runs before pytest's own hook, which sets up the fixtures."""
    if _may_have_labs():
        from hvlab._plugin.lab_uses import before_test

        before_test(item)


def pytest_runtest_teardown(item: pytest.Item) -> None:
    """Runs before pytest's own hook, which tears the fixtures down."""
    if _may_have_labs():
        from hvlab._plugin.lab_uses import after_test

        after_test(item)


@hook_wrapper
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fail a test that passed despite a violation, a gap, an unfired fault or a lost call."""
    item.stash[IS_RUNNING] = True
    try:
        yield
    except Exception as failure:
        if _may_have_labs():
            from hvlab._plugin.verdicts import add_violations

            add_violations(item, failure)
        raise
    finally:
        item.stash[IS_RUNNING] = False
    if _may_have_labs():
        from hvlab._plugin.verdicts import conclude

        conclude(item)


@hook_wrapper
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add what happened in a failed test's labs to the report, and save their logs."""
    report = yield
    if _may_have_labs():
        from hvlab._plugin.verdicts import attach_logs, extend_report

        if not item.stash.get(IS_RUNNING, False):
            extend_report(item, report)
        elif report.failed:  # a subtest: the test goes on, and so does its check
            attach_logs(item, report)
    return report


def pytest_terminal_summary(terminalreporter: "pytest.TerminalReporter") -> None:
    _summarize(terminalreporter, KEPT, "kept labs")
    _summarize(terminalreporter, GAP, "gaps between hvlab and Windows")
    _summarize(terminalreporter, UNCHECKED, "what hvlab could not check")
    _summarize(terminalreporter, OUTAGE, "outages that were still allowed")
    _summarize(terminalreporter, OVERDUE, "time bounds that the cluster missed")
    _summarize(terminalreporter, WARNING, "what hvlab's commands warned of")
    _summarize(terminalreporter, REFUSED, "connections that the lab refused")
    _summarize(terminalreporter, SLOW, "slow tests with emulated Linux guests")


def _summarize(terminalreporter: "pytest.TerminalReporter", kind: str, title: str) -> None:
    """List each value of a property with its tests. Python's warnings may be errors or ignored."""
    tests_by_text: dict[str, dict[str, None]] = {}
    for reports in terminalreporter.stats.values():
        for report in reports:
            for name, text in getattr(report, "user_properties", ()):
                if name == kind:
                    tests_by_text.setdefault(text, {})[report.nodeid] = None
    if tests_by_text:
        terminalreporter.section(title, yellow=kind != KEPT)
    for text, tests in tests_by_text.items():
        terminalreporter.line(text if kind == KEPT else "\n    ".join((text, *tests)))


@pytest.fixture
def lab(request: pytest.FixtureRequest, _command: "Command") -> Iterator["Lab"]:
    """A lab dedicated to this test, which may change or break it freely."""
    from hvlab._plugin.fixtures import dedicated_lab

    yield from dedicated_lab(request, _command)


@pytest.fixture
def cluster(request: pytest.FixtureRequest, _shared: "Shared") -> Iterator["Lab"]:
    """A lab shared by consecutive tests, each of which must leave it as it found it.

    A test's faults are healed, and the next test waits until the cluster has settled. The lab is
    restarted if it does not, after a failed test, and when a marker asks for a different lab.
    """
    from hvlab._plugin.fixtures import shared_lab

    yield from shared_lab(request, _shared)


@pytest.fixture(scope="session")
def _command() -> Iterator["Command"]:
    """The process that owns all labs of this session. Only the first lab waits for imports."""
    from hvlab._shared import Command

    command = Command(holds_fork_server=True)
    yield command
    command.end()


@pytest.fixture(scope="session")
def _shared(_command: "Command") -> Iterator["Shared"]:
    from hvlab._plugin.fixtures import Shared

    shared = Shared(_command)
    yield shared
    shared.end()
