"""hvlab on machines that lack something: other systems, other page sizes, missing programs."""

import json
import os
import re
import subprocess
import sys
import tomllib
from contextlib import closing
from pathlib import Path

import numpy as np
import pytest

from agent.memory.io.dirty_tracker import MAP, choose_tracker, probe_kernel
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.mapping import HUGE_BYTES, map_file
from tests.support.nested_pytest import outcomes
from tests.support.source_files import normalized_name

ROOT = Path(__file__).parent.parent
SKIPPING = """
import pytest

@pytest.mark.skipif(True, reason="no such device")
def test_marked(): ...

def test_called():
    pytest.skip("no such program")

def test_runs(): ...
"""


def python(*args, **environment):
    return subprocess.run(
        [sys.executable, *args],
        cwd=ROOT,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.live
@pytest.mark.parametrize(("platform", "name"), [("win32", "Windows"), ("darwin", "macOS")])
def test_command_says_that_it_needs_linux(platform, name):
    code = f"import sys; from hvlab._root import main; sys.platform = {platform!r}; main()"

    done = python("-c", code)

    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert all(word in line for word in ("needs Linux", name, "Docker"))


@pytest.mark.live
def test_doctor_names_the_cost_and_remedy_of_a_missing_program(tmp_path):
    (tmp_path / "openssl").touch(mode=0o755)

    done = python("-m", "lab", "doctor", "--json", PATH=str(tmp_path))

    assert done.returncode == 0, done.stderr
    checks = {check["name"]: check for check in json.loads(done.stdout)["checks"]}
    assert checks["openssl"]["available"]
    assert not checks["gcc"]["available"]
    assert "QEMU" in checks["gcc"]["cost"]
    assert "package gcc" in checks["gcc"]["remedy"]
    assert not checks["Linux guests"]["available"]
    assert checks["Linux guests"]["remedy"]


@pytest.mark.parametrize("page_bytes", [16 << 10, 64 << 10])
def test_larger_host_pages_get_aligned_mappings_and_software_tracking(page_bytes):
    with closing(VmMemory.create("test", 1 << 20)) as memory:
        view = map_file(memory.fd, 1 << 20, by_page=True, host_page_bytes=page_bytes)

        assert np.frombuffer(view, np.uint8).ctypes.data % HUGE_BYTES == page_bytes

    tracker, reason = choose_tracker("auto", lambda: probe_kernel(page_bytes))
    assert tracker == MAP
    assert f"{page_bytes}-byte pages" in reason


@pytest.mark.slow
@pytest.mark.parametrize("ci", ["true", ""])
def test_a_skip_fails_only_in_ci(ci, tmp_path, monkeypatch):
    monkeypatch.setenv("CI", ci)
    (tmp_path / "test_skipping.py").write_text(SKIPPING)
    (tmp_path / "test_module.py").write_text("import pytest\npytest.importorskip('no_such_module')")

    results, report = outcomes(tmp_path, "--continue-on-collection-errors")

    failures = {("ERROR", "test_marked"), ("FAILED", "test_called")} if ci else set()
    assert results == {("PASSED", "test_runs"), *failures}, report
    assert ("1 failed, 1 passed, 2 errors" if ci else "1 passed, 3 skipped") in report
    assert all(reason in report for reason in ("no such device", "no such program"))


def pins(name):
    return set(re.findall(r"^([a-z0-9-]+)==(\S+)", (ROOT / name).read_text(), re.MULTILINE))


def test_runtime_lock_is_the_runtime_part_of_the_main_lock():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    runtime, main = pins("requirements-runtime.lock"), pins("requirements.lock")

    assert runtime < main
    assert set(map(normalized_name, project["dependencies"])) <= dict(runtime).keys()
    assert not {"pytest", "mypy", "matplotlib"} & dict(runtime).keys()
    assert "atheris" not in dict(main)


@pytest.mark.parametrize("name", ["Makefile", "compose/Dockerfile"])
def test_lock_files_are_installed_without_resolving_their_dependencies(name):
    """Debian 12's pip would pick the newest release of a package that is required with extras."""
    lines = (ROOT / name).read_text().splitlines()
    installs = [line for line in lines if "--require-hashes" in line]

    assert installs
    assert [line for line in installs if "--no-deps" not in line] == []
