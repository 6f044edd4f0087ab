"""Each test of a shared lab is reset and judged by itself, however it gets the lab and ends.

That holds with this pytest, and with Debian's, which is the oldest that the plugin supports.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
DEBIAN_PACKAGES = Path("/usr/lib/python3/dist-packages")
needs_old_pytest = pytest.mark.needs_package(
    "" if (DEBIAN_PACKAGES / "pytest").is_dir() else "install the Debian package python3-pytest"
)

SHARED_LAB = """
import asyncio
import json
from pathlib import Path

import pytest

from hvlab import Lab


@pytest.fixture(scope="module")
def shared():
    with Lab(nodes=2, check=True) as lab:
        asyncio.run(lab.reset_between_tests())
        yield lab


def leave_a_vm(lab):
    assert not asyncio.run(lab.state()).vms
    asyncio.run(lab.create_vm("db", "8MiB", node="node1"))


def violate(lab):
    leave_a_vm(lab)
    pid = json.loads((lab.logs.parent / "lab.json").read_text())["nodes"][0]["pid"]
    links = [fd for fd in Path(f"/proc/{pid}/fd").iterdir() if fd.is_symlink()]
    memories = [fd for fd in links if "memfd:vm-" in str(fd.resolve())]
    with max(memories, key=lambda fd: fd.stat().st_size).open("r+b") as memory:
        memory.seek(4 << 20)
        memory.write(b"x" * (1 << 20))
    asyncio.run(lab.migrate("db", to="node2"))
"""

TESTS = """
def test_passes_with_a_violation(shared):
    violate(shared)


def test_fails_with_a_violation(shared):
    violate(shared)
    pytest.fail("on purpose")


def test_is_skipped_with_a_violation(shared):
    violate(shared)
    pytest.skip()


def test_asks_by_name(request):
    leave_a_vm(request.getfixturevalue("shared"))


def test_asks_by_name_again(request):
    leave_a_vm(request.getfixturevalue("shared"))


def test_is_unrelated():
    assert True
"""


SUBTESTS = """
@pytest.mark.parametrize("end", ["skip", "xfail", "fail"])
def test_violation_after_a_subtest(shared, subtests, end):
    with subtests.test("first part"):
        getattr(pytest, end)("on purpose")
    violate(shared)
"""


def run_pytest(folder, tests, python=sys.executable, **settings):
    (folder / "test_it.py").write_text(SHARED_LAB + tests)
    settings |= {"HVLAB_HOME": str(folder / "home"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(
        [python, "-m", "pytest", "-p", "hvlab.plugin", "-rA", "--basetemp=saved", "test_it.py"],
        cwd=folder,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    ).stdout


def test_check_goes_on_after_a_subtest_of_any_outcome(tmp_path):
    report = run_pytest(tmp_path, SUBTESTS, COLUMNS="200")

    violated = re.findall(r"^FAILED test_it.py::(\S+) - .*Violated: I5", report, re.MULTILINE)
    assert len(set(violated)) == 3, report


@pytest.mark.parametrize(
    "is_oldest", [False, pytest.param(True, marks=needs_old_pytest)], ids=["current", "oldest"]
)
def test_each_test_gets_its_own_reset_and_verdict(tmp_path, is_oldest):
    overlay = tmp_path / "overlay"
    overlay.mkdir()
    python = sys.executable
    if is_oldest:
        for package in ("pytest", "_pytest", "pluggy"):
            (overlay / package).symlink_to(DEBIAN_PACKAGES / package)
        python = ROOT / ".venv/bin/python"  # the system's version, which that pytest supports

    report = run_pytest(tmp_path, TESTS, python, PYTHONPATH=str(overlay))

    outcomes = re.findall(r"^(PASSED|FAILED|ERROR) test_it.py::test_(\w+)", report, re.MULTILINE)
    assert {name: outcome for outcome, name in outcomes} == {
        "passes_with_a_violation": "FAILED",
        "fails_with_a_violation": "FAILED",
        "is_skipped_with_a_violation": "FAILED",
        "asks_by_name": "PASSED",
        "asks_by_name_again": "PASSED",
        "is_unrelated": "PASSED",
    }, report
    failures = re.split(r"^_+ test_\w+ _+$", report, flags=re.MULTILINE)[1:4]
    assert ["Violated: I5" in failure for failure in failures] == [True, True, True]
    assert (f"pytest-{pytest.__version__}" in report) != is_oldest
