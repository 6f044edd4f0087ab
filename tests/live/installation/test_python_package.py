"""The `hvlab` package as other projects use it: labs, cleanup after a crash, installation."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from hvlab import Lab, NotSeen, Refused
from lab.common.polling import until
from lab.process.home import Home
from lab.process.procfs import all_processes
from tests.support import wheels

ROOT = Path(__file__).parents[3]
WITHIN_S = 180.0
HOLDER = """
from hvlab import Lab
with Lab(nodes=1) as lab:
    print(lab.name, flush=True)
    input()
"""


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    """A private home for this test's labs."""
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))
    return Home(tmp_path / "home")


async def test_lab_api_injects_faults_checks_state_and_cleans_up(
    home: Home, failure_logs: list[Path]
) -> None:
    async with Lab(nodes=3) as lab:
        failure_logs.append(lab.logs)
        (record,) = home.labs()
        assert shown(record.node("node2").pid)[1:5] == ["-m", "agent", "--node", "node2"]

        await lab.create_vm("sql01", node="node1")
        moved = await lab.migrate("sql01", to="node2", verify="full")
        assert (moved.outcome, moved.verified) == ("completed", True)
        with pytest.raises(Refused, match="already on node node2") as refusal:
            await lab.migrate("sql01", to="node2")
        assert refusal.value.code == "same-node"

        await lab.fault("kill", "node2")
        seen = await lab.expect(lambda now: now.vms["sql01"].node != "node2")
        assert seen.nodes["node2"].state == "Down"
        assert "node2" in [event.node for event in await lab.events(id=1135)]
        with pytest.raises(NotSeen, match=r"not met within 0 s; last state: .* node2 Down"):
            await lab.expect(lambda now: now.nodes["node2"].state == "Up", within_s=0)

    assert home.labs() == ()
    assert not any(
        entry.process in record.processes for entry in all_processes() if entry.state not in "ZX"
    )


async def test_failed_expect_says_how_long_a_vm_waits_under_a_later_personality(home: Home) -> None:
    async with Lab(personality=2016) as lab:
        await lab.create_vm("sql01", node="node1")
        await lab.fault("kill", "node1")
        await lab.expect(lambda now: now.isolation_waits)

        with pytest.raises(NotSeen, match=r"sql01 .* isolated node node1.* \d+ s left"):
            await lab.expect(lambda now: now.vms["sql01"].node != "node1", within_s=0)


def shown(pid: int) -> list[str]:
    """Return a process's command line as `ps` shows it."""
    return Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0").split("\0")


def holding() -> "subprocess.Popen[str]":
    """Run a program that owns a lab and prints the lab's name."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    return subprocess.Popen([sys.executable, "-c", HOLDER], cwd=ROOT, text=True, **pipes)


async def test_lab_is_removed_when_its_owning_program_is_killed(home: Home) -> None:
    with holding() as holder:
        assert holder.stdout is not None
        record = home.lab(holder.stdout.readline().strip())
        holder.kill()

    async def gone() -> bool | None:
        return None if home.folder(record.name).exists() else True

    assert await until("the lab was still there", gone)
    assert not record.is_running()


def test_example_project_passes_despite_clashing_package_names(
    home: Home, wheel: Path, tmp_path: Path
) -> None:
    project, installed = tmp_path / "project", tmp_path / "installed"
    shutil.copytree(ROOT / "docs/examples/evacuation", project)
    options = ("--no-deps", "--no-index", "--no-compile", "--target", installed)
    wheels.run(sys.executable, "-m", "pip", "install", *options, wheel)
    for name in ("agent", "lab", "protocol"):
        (project / name).mkdir()
        (project / name / "__init__.py").write_text("raise ImportError('of the project')")

    path = os.pathsep.join(map(str, (project, installed)))
    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"],
        cwd=project,
        env={**os.environ, "PYTHONPATH": path, "PYTHONSAFEPATH": "1"},
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )

    assert "3 passed" in run.stdout, run.stdout + run.stderr
    assert home.labs() == ()
