"""In a lab of the user's own fixture, each test gets its own verdict."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
import asyncio
from types import SimpleNamespace

import pytest

from hvlab import Lab


@pytest.fixture(scope="module")
def app():
    with Lab(nodes=3, check=True) as lab:
        asyncio.run(lab.create_vm("db", "4MiB", node="node1"))
        asyncio.run(lab.arm("call-fails", at="New-VM"))
        yield SimpleNamespace(lab=lab)


async def test_forgets_to_migrate(app):
    await app.lab.arm("migration-fails")


async def test_fails_with_an_armed_fault(app):
    await app.lab.arm("kill", "target", at="copy")
    assert False


async def test_is_skipped_with_a_dead_node(app):
    await app.lab.arm("kill", "node3")
    pytest.skip()


async def test_meets_no_earlier_fault(app):
    assert (await app.lab.migrate("db", to="node3")).outcome == "completed"


async def test_has_an_idle_vm(app):
    await app.lab.create_vm("sleeper", "4MiB", workload="idle")
    await app.lab.disruptions("db")
    await app.lab.run("vm", "stop", "sleeper")


async def test_heals_while_a_vm_cannot_start(app):
    await app.lab.create_vm("tied", "4MiB", node="node2", resource={"PossibleOwners": ["node2"]})
    await app.lab.run("node", "stop", "node2")
    await (await app.lab.fault("kill", "node1")).heal()


@pytest.fixture
def unformed():
    with Lab(nodes=1) as lab:
        asyncio.run(lab.create_vm("never-ready", "4MiB"))
        raise RuntimeError("the cluster did not form")


def test_has_a_fixture_that_fails(unformed):
    pass


async def test_has_the_fault_of_its_fixture(app):
    assert len(await app.lab.faults()) == 1
"""


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    folder = tmp_path_factory.mktemp("own-fixture")
    (folder / "test_it.py").write_text(TESTS)
    options = ["-rA", "--asyncio-mode=auto", "--basetemp=saved", "-p", "no:hypothesispytest"]
    return subprocess.run(
        [sys.executable, "-m", "pytest", *options],
        cwd=folder,
        env={**os.environ, "HVLAB_HOME": str(folder / "home"), "COLUMNS": "200"},
        capture_output=True,
        text=True,
        check=False,
    ).stdout


def section(report, title):
    return re.search(rf"= {title} =+\n(.*?)\n=", report, re.DOTALL)[1]


def test_fault_that_never_fired_fails_the_test_that_armed_it(report):
    assert "FAILED test_it.py::test_forgets_to_migrate - Failed: Inconclusive" in report


def test_faults_of_failed_and_skipped_tests_do_not_reach_the_next(report):
    assert "PASSED test_it.py::test_meets_no_earlier_fault" in report


def test_fault_of_the_fixture_lasts_and_is_judged_at_its_end(report):
    assert "PASSED test_it.py::test_has_the_fault_of_its_fixture" in report
    assert re.search(r"ERROR \S+test_has_the_fault_of_its_fixture.*never fired", report)


def test_omission_is_listed_with_its_test(report):
    listed = section(report, "what hvlab could not check")

    assert re.search(r"sleeper.*\n +test_it.py::test_has_an_idle_vm", listed)


def test_warning_of_a_heal_is_listed_with_its_test(report):
    listed = section(report, "what hvlab's commands warned of")

    assert re.search(r"tied to run.*\n +test_it.py::test_heals_while_a_vm_cannot_start", listed)


def test_fixture_that_fails_has_the_time_line_of_its_lab(report):
    error = report.partition("ERROR at setup of test_has_a_fixture_that_fails")[2]

    assert re.search(r"time line of .*never-ready.*saved in", error.partition("\n=")[0], re.DOTALL)


def test_logs_of_each_failed_test_are_saved(report):
    folders = re.findall(r"^saved in (.*)", report, re.MULTILINE)

    assert len(folders) == 3
    assert all((Path(folder) / "node1.log").exists() for folder in folders)
