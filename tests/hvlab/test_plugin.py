"""Tests of hvlab/plugin.py that need no lab; test_python_package.py has the others."""

import ast
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent.parent
OFF = """
import pytest

@pytest.mark.hvlab(5)
def test_without_a_name(lab): ...

@pytest.mark.hvlab(hosts=5)
def test_unknown(cluster): ...

@pytest.mark.hvlab(nodes=3, topology="demo")
def test_both(lab): ...
"""


@pytest.mark.slow
def test_invalid_marker_is_rejected_before_a_lab_starts(tmp_path: Path) -> None:
    (tmp_path / "test_off.py").write_text(OFF)
    home = tmp_path / "home"

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "hvlab.plugin", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "HVLAB_HOME": str(home)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "3 errors" in run.stdout
    assert "marker takes only keyword arguments" in run.stdout
    assert "unexpected keyword argument 'hosts'" in run.stdout
    assert "either nodes or topology" in run.stdout
    assert not home.exists()


MARKED = """
import pytest

pytestmark = pytest.mark.hvlab(topology="no-such-topology", check=True, personality=2012)

@pytest.mark.hvlab(nodes=1, personality=2022)
@pytest.mark.asyncio
async def test_marked(lab):
    assert lab.nodes == ("node1",)
    assert await lab.run("affinity", "list") == []  # this needs 2022
    await lab.create_vm("db", "8MiB")
    assert await lab.disruptions() == []  # this needs the check
"""


@pytest.mark.slow
@pytest.mark.live
def test_markers_combine_and_the_closest_wins(tmp_path):
    (tmp_path / "test_marked.py").write_text(MARKED)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--basetemp", tmp_path / "pytest"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        check=False,
    )

    assert run.returncode == 0, run.stdout


UNCHECKED = """
import asyncio
import pytest

pytestmark = pytest.mark.hvlab(check=True, compare_memory=False)

def test_unchecked(cluster):
    asyncio.run(cluster.create_vm("busy"))
    asyncio.run(cluster.create_vm("sleepy", workload="idle"))
    asyncio.run(cluster.migrate("busy"))

def test_forgetful(cluster):
    assert cluster.expect(lambda now: False)
"""


@pytest.mark.slow
@pytest.mark.live
def test_what_was_not_tested_is_reported_from_a_worker_of_xdist(tmp_path):
    (tmp_path / "test_unchecked.py").write_text(UNCHECKED)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-n", "1", "--basetemp", tmp_path / "pytest"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "1 failed, 1 passed" in run.stdout
    assert "test_unchecked.py:13: expect() was never awaited" in run.stdout
    summary = run.stdout.partition("what hvlab could not check")[2]
    assert "I1, I17: sleepy, because" in summary
    assert "I5: migration 1 of busy, because" in summary


UNRELATED = """
import sys

def test_first(): ...

def test_hvlab_is_not_loaded():
    loaded = {name for name in sys.modules if name.startswith("hvlab.")}
    hooks = {"hvlab.plugin", "hvlab._plugin", "hvlab._plugin.hook_wrapper", "hvlab._plugin.names"}
    assert loaded == {*hooks, "hvlab._plugin.progress"}

def test_names_are_there_once_they_are_used():
    import hvlab
    assert hvlab.state.Vm is hvlab.Vm
    assert {"Lab", "__version__"} <= set(dir(hvlab))
    assert not hasattr(hvlab, "Laboratory")
"""


@pytest.mark.slow
def test_unrelated_run_loads_only_the_hooks(tmp_path: Path) -> None:
    (tmp_path / "test_unrelated.py").write_text(UNRELATED)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "hvlab.plugin", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "3 passed" in run.stdout, run.stdout


SLOW = """
import asyncio
from hvlab._plugin.progress import announce_if_slow

async def test_waits():
    with announce_if_slow("quick", after_s=0):
        pass
    with announce_if_slow("slow", after_s=0):
        for _ in range(2):
            await asyncio.sleep(0)
"""


@pytest.mark.slow
def test_slow_work_is_announced_although_output_is_captured(tmp_path):
    (tmp_path / "test_slow.py").write_text(SLOW)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "--asyncio-mode=auto"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )

    assert "hvlab: slow" in run.stderr
    assert "hvlab: quick" not in run.stderr


def test_plugin_uses_no_private_member_of_a_lab():
    files = [ROOT / "hvlab/plugin.py", *(ROOT / "hvlab/_plugin").glob("*.py")]
    private = {
        node.attr
        for file in files
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.Attribute) and re.fullmatch("_[a-z].*", node.attr)
        if ast.unparse(node.value) != "self"
    }

    assert private == {"_excinfo"}  # that of old pluggy
