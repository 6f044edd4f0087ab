"""Shared test setup: event loop selection, leak checks, and logs attached to failures."""

import asyncio
import contextlib
import fcntl
import gc
import inspect
import os
import signal
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping
from pathlib import Path

import hypothesis
import pytest
import uvloop

from lab.process.watchdog import use_watchdog
from protocol.io.fork_server import use_fork_server
from protocol.io.packages import PACKAGES
from tests.support import costs, forking, scheduling, tiers
from tests.support.failure_logs import ATTACHED, FailureLogs
from tests.support.tiers import Tier
from tests.support.time_limit import TimeLimit
from tests.support.virtual_time import VirtualTimeLoop

pytest.register_assert_rewrite(*(f"tests.support.{name}" for name in (*PACKAGES, "live")))
pytest.register_assert_rewrite("tests.live.model.sequences")

FAILED = pytest.StashKey[bool]()
HAS_FORK_SERVER = pytest.StashKey[bool]()
GC_THRESHOLD = 20_000
"""With the default of 700 in Python 3.11, the collector takes 7 % of the tests' time."""

DOTNET_SETTINGS = {
    "DOTNET_EnableWriteXorExecute": "0",
    "DOTNET_TieredPGO": "0",
    "DOTNET_ThreadPool_UnfairSemaphoreSpinLimit": "0",
    "DOTNET_EnableDiagnostics": "0",
    "POWERSHELL_DIAGNOSTICS_OPTOUT": "1",
}
"""A PowerShell takes a tenth less processor time, and leaves no debugger's pipe if it is killed."""


def folders(item: pytest.Item) -> set[str]:
    """Return a test's folders relative to the repository root."""
    return set(item.path.relative_to(item.config.rootpath).parts)


def pytest_asyncio_loop_factories(
    config: pytest.Config, item: pytest.Item
) -> Mapping[str, Callable[[], asyncio.AbstractEventLoop]]:
    """Use the production loop for live tests and those in io/, and virtual time for the rest."""
    if {"live", "io"} & folders(item) or item.get_closest_marker("live"):
        return {"uvloop": uvloop.new_event_loop}
    return {"virtual": VirtualTimeLoop}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier", action="append", type=Tier, choices=list(Tier), help="Run only these tiers."
    )
    parser.addoption(
        "--sample",
        type=int,
        metavar="N",
        help="Of each file's pure and simulated tests, run only the first and every Nth after it.",
    )
    parser.addoption(
        "--time-limit", type=float, metavar="SECONDS", help="Each test's limit, or 0 for none."
    )


def pytest_configure(config: pytest.Config) -> None:
    # How long an example takes depends on the machine's load.
    too_slow = {hypothesis.HealthCheck.too_slow, *hypothesis.settings().suppress_health_check}
    hypothesis.settings.register_profile(
        "untimed", hypothesis.settings(), deadline=None, suppress_health_check=too_slow
    )
    hypothesis.settings.load_profile("untimed")
    for name, value in DOTNET_SETTINGS.items():
        os.environ.setdefault(name, value)
    # A background job ignores Ctrl-C, and its children would inherit that.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    os.fork = forking.fork
    keep_until_exit(config, use_watchdog())
    config.pluginmanager.register(TimeLimit(config))
    config.pluginmanager.register(FailureLogs())
    if not hasattr(config, "workerinput") and config.getoption("numprocesses", None):
        config.pluginmanager.register(costs.CostRecorder())


def keep_until_exit(config: pytest.Config, context: contextlib.AbstractContextManager) -> None:
    stack = contextlib.ExitStack()
    config.add_cleanup(stack.close)
    stack.enter_context(context)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log) -> scheduling.Scheduler | None:
    return scheduling.Scheduler(config, log) if config.getvalue("dist") == "loadfile" else None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep the tests of the selected tiers, and mark them by their folders and needs."""
    if selected := config.getoption("tier"):
        has_whole_files = not any("::" in argument for argument in config.args)
        if has_whole_files and (unused := tiers.unused_patterns(items)):
            raise pytest.UsageError(f"patterns in tests/variants.yaml match no test: {unused}")
        items[:] = [item for item in items if tiers.tier_of(item) in selected]
    for item in items:
        if "live" in folders(item):
            item.add_marker("live")
        for problem in (mark.args[0] for mark in item.iter_markers("needs_package")):
            if problem:
                item.add_marker(pytest.mark.skip(reason=problem))
    if step := config.getoption("sample"):
        items[:] = tiers.sample(items, step)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    scheduling.restore_priority_for_live_test(item)
    tiers.basic_test = item.nodeid if tiers.tier_of(item) is Tier.BASIC else None
    if item.get_closest_marker("live"):
        share_fork_server(item.config)


def share_fork_server(config: pytest.Config) -> None:
    """Start one fork server for all labs of this process and of the commands that it runs."""
    if not config.stash.get(HAS_FORK_SERVER, False):
        config.stash[HAS_FORK_SERVER] = True
        keep_until_exit(config, use_fork_server())
        # libuv keeps a pipe from its first loop on, which must not count as a test's leak.
        uvloop.new_event_loop().close()


def pytest_collection() -> None:
    start_hypothesis()
    gc.disable()  # collecting tests creates millions of objects, and almost no garbage


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the files from which `make test` selects nothing."""
    if config.getoption("tier") != [Tier.BASIC] or collection_path.suffix != ".py":
        return None
    file = collection_path.relative_to(config.rootpath).as_posix()
    return tiers.tier_of_file(file) is not Tier.BASIC or None


@hypothesis.settings(
    derandomize=True, deadline=None, suppress_health_check=list(hypothesis.HealthCheck)
)
@hypothesis.given(hypothesis.strategies.none())
def start_hypothesis(_value: None) -> None:
    """Make Hypothesis register its random generator before `gc.freeze`.

    It checks the generator with `gc.get_referrers`, which skips frozen objects, and would warn.
    """


def pytest_collection_finish(session: pytest.Session) -> None:
    """Freeze the collected tests, so that garbage collections need not scan them."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(GC_THRESHOLD)
    gc.enable()
    # Not earlier, because no test starts until every worker has collected.
    scheduling.lower_priority_of_background_worker(session.config)


def open_descriptors() -> set[tuple[int, str]]:
    descriptors = set()
    for name in os.listdir("/proc/self/fd"):  # noqa: PTH208 - pathlib would stat each of them
        try:
            descriptors.add((int(name), os.readlink(f"/proc/self/fd/{name}")))  # noqa: PTH115
        except FileNotFoundError:
            continue  # the descriptor that listed the folder
    return {
        entry for entry in descriptors if entry[1] != "/dev/null"
    }  # uvloop keeps one once it serves


def child_processes() -> set[int]:
    """Return the unreaped children of this process, including zombies."""
    children = set[int]()
    # This runs twice for each test, and pathlib would take most of its time.
    for task in os.listdir("/proc/self/task"):  # noqa: PTH208
        with (
            contextlib.suppress(FileNotFoundError, ProcessLookupError),  # a thread just ended
            open(f"/proc/self/task/{task}/children", "rb", buffering=0) as file,  # noqa: PTH123
        ):
            children.update(map(int, file.read().split()))
    return children


def state_of(pid: int) -> tuple[str, str]:
    """Return a process's name and state, for the failure message."""
    try:
        name, _, rest = Path(f"/proc/{pid}/stat").read_text().partition("(")[2].rpartition(")")
    except FileNotFoundError:
        return "?", "gone"
    return name, rest.split()[0]


@pytest.fixture
async def _no_task_left() -> AsyncIterator[None]:
    before = asyncio.all_tasks()
    yield
    for _ in range(3):  # what was cancelled may have its last turn
        await asyncio.sleep(0)
    here = asyncio.current_task()
    left = [task for task in asyncio.all_tasks() - before if task is not here]
    assert not left, f"the test left tasks behind: {left}"


@pytest.fixture(autouse=True)
def _no_leak(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fail a test that leaks a task, a child process or a file descriptor."""
    processes = child_processes()
    if inspect.iscoroutinefunction(getattr(request.node, "obj", None)):
        # Begun here, so that it ends after the test's own fixtures.
        request.getfixturevalue("_no_task_left")
    descriptors = open_descriptors()  # the loop has some, and it ends after this check
    yield
    if request.node.stash.get(FAILED, False):
        return  # its traceback keeps alive what the test had open
    if left := open_descriptors() - descriptors:
        gc.collect()
        left = open_descriptors() - descriptors
    assert not left, f"the test left descriptors open: {sorted(left)}"
    orphans = child_processes() - processes
    named = [(pid, *state_of(pid)) for pid in sorted(orphans)]
    assert not orphans, f"the test left processes behind: {named}"


@pytest.fixture
def failure_logs(request: pytest.FixtureRequest) -> list[Path]:
    """Append log files or folders for the report of a failure. Those of labs are there anyway."""
    paths: list[Path] = []
    request.node.stash[ATTACHED] = paths
    return paths


def is_rewritten(file: Path) -> bool:
    return any(file.with_name("__pycache__").glob(f"{file.stem}.*-pytest-*.pyc"))


def fail_skip_in_ci(report: pytest.TestReport | pytest.CollectReport) -> None:
    """CI must run every test, so there a skip is a failure."""
    in_ci = os.environ.get("CI", "").lower() not in ("", "0", "false")
    if in_ci and report.skipped and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        report.outcome = "failed"
        report.longrepr = f"CI allows no skipped tests. {reason}"


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    with contextlib.ExitStack() as stack:
        if isinstance(collector, pytest.Module) and not is_rewritten(collector.path):
            # One worker rewrites the file's assertions, and the others read its result.
            fcntl.flock(stack.enter_context(collector.path.open()), fcntl.LOCK_EX)
        report = yield
    fail_skip_in_ci(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    fail_skip_in_ci(report)
    if report.failed:
        item.stash[FAILED] = True
    return report
