"""Run the checks of conftest.py on tests that violate them."""

from pathlib import Path

import pytest

from tests.support.nested_pytest import outcomes

LEAKY = """
import asyncio, os, subprocess
KEPT = []

async def test_leaves_a_task():
    KEPT.append(asyncio.create_task(asyncio.Event().wait()))
    assert KEPT

def test_leaves_a_descriptor():
    assert os.open(__file__, os.O_RDONLY) > 0

async def test_leaves_a_descriptor_on_a_loop():
    assert os.open(__file__, os.O_RDONLY) > 0

def test_leaves_a_process():
    KEPT.append(subprocess.Popen(["true"]))
    assert KEPT[-1].pid

def test_leaves_nothing(tmp_path):
    (tmp_path / "page").write_text("x")
    assert subprocess.run(["true"]).returncode == 0

async def test_leaves_nothing_on_a_loop():
    task = asyncio.create_task(asyncio.sleep(60))
    await task
    assert type(asyncio.get_running_loop()).__name__ == "VirtualTimeLoop"
"""

LIVE = """
import asyncio, uvloop

async def test_fails_with_logs(failure_logs, tmp_path):
    (tmp_path / "node1.log").write_text("the lease ended")
    failure_logs.append(tmp_path)
    assert isinstance(asyncio.get_running_loop(), uvloop.Loop)
    assert False, "on purpose"
"""

REMOVED_LABS = """
import pytest
from hvlab import Lab
from lab.deploy.cluster import make_topology, running_cluster
from lab.process.home import Home
from tests.live.cli import Cli

TOPOLOGY = "{name: t, networks: {lan: {subnet: 10.0.1.0/24}}, nodes: {a: {memory: 1GiB}}}\\n"

def print_on_console(lab_folder, *words):
    (lab_folder / "consoles").mkdir()
    (lab_folder / "consoles/vm").write_text(" ".join(words))

@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Cli(tmp_path_factory.mktemp("shared"), TOPOLOGY).running() as cli:
        yield cli

def test_command(tmp_path):
    with Cli(tmp_path, TOPOLOGY).running() as cli:
        print_on_console(cli.home.folder("t"), "panic", "under the command")
    assert False

async def test_cluster(tmp_path):
    async with running_cluster(make_topology(1), Home(tmp_path / "home")) as cluster:
        print_on_console(cluster.lab.state_dir, "panic", "under the cluster")
    assert False

async def test_package():
    async with Lab(topology=TOPOLOGY) as lab:
        print_on_console(lab.logs.parent, "panic", "under the package")
    assert False

def test_fixture(shared):
    print_on_console(shared.home.folder("t"), "panic", "under the fixture")
    assert False
"""


@pytest.mark.slow
def test_leaked_task_descriptor_or_process_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "test_leaky.py").write_text(LEAKY)

    results, report = outcomes(tmp_path)

    wrong = {name for outcome, name in results if outcome != "PASSED"}
    assert wrong == {
        "test_leaves_a_task",
        "test_leaves_a_descriptor",
        "test_leaves_a_descriptor_on_a_loop",
        "test_leaves_a_process",
    }, report
    for words in ("tasks behind", "descriptors open", "processes behind"):
        assert f"the test left {words}" in report


@pytest.mark.slow
def test_failed_live_test_report_includes_its_logs(tmp_path: Path) -> None:
    live = tmp_path / "live"
    live.mkdir()
    (live / "test_logs.py").write_text(LIVE)

    results, report = outcomes(tmp_path, "-m", "live")

    assert results == {("FAILED", "test_fails_with_logs")}, report
    assert "node1.log" in report
    assert "the lease ended" in report


@pytest.mark.slow
@pytest.mark.live
def test_report_has_the_logs_and_consoles_of_a_lab_however_it_was_started(tmp_path: Path) -> None:
    (tmp_path / "live").mkdir()
    (tmp_path / "live/test_labs.py").write_text(REMOVED_LABS)

    _, report = outcomes(tmp_path)

    for way in ("command", "cluster", "package", "fixture"):
        assert report.count(f"panic under the {way}") == 1, report
    assert report.count("/logs/coordinator.log -") == 4, report
