"""Runs the manual's examples in bash, exactly as written, and compares the output that it shows."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.live.cli import ROOT, Cli
from tests.support import stock_kernel
from tests.support.doc_examples import Step, differences, read_steps, to_bash
from tests.support.pwsh import needs_pwsh

STARTS_PWSH = re.compile(r"hvlab (shell|rehearse)|lab\.powershell")
PAGE_WITHIN_S = 800.0  # pytest ends a test after 900 s
GUIDE = "docs/tutorial/live-migration-guide.md"  # it answers menus, so test_guide.py types it

# `make test` would run this test again, and `make demo` has a test of its own.
NOT_RUN = ["make demo\nmake test\n"]
# Output that the page promises and that exit codes alone do not show.
EXPECTED_OUTPUT = {
    "docs/tutorial/first-cluster.md": [
        "memory was byte-identical",
        "none had errors",
        "Network                Success",  # a busy machine can cause a warning about disk latency
        "node4 is drained: 1 VM moved",
        "node2 was removed from the active membership",
    ],
}


def steps_of(page: str) -> list[Step]:
    steps = read_steps((ROOT / page).read_text(encoding="utf-8"))
    return [step for step in steps if step.command not in NOT_RUN]


def pages_with_examples() -> list:
    """Return a parameter for each page that shows a command with its output."""
    pages = []
    for path in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        page = path.relative_to(ROOT).as_posix()
        steps = [] if page == GUIDE else steps_of(page)
        if page in EXPECTED_OUTPUT or any(step.shown is not None for step in steps):
            uses_pwsh = any(
                step.is_powershell or STARTS_PWSH.search(step.command) for step in steps
            )
            pages.append(pytest.param(page, marks=[needs_pwsh] if uses_pwsh else []))
    return pages


def run_in_bash(
    script: str, folder: Path, env: dict[str, str], prefix: list[str]
) -> tuple[int, str]:
    """Run `script` until it ends or time is up. Return the exit code and the output."""
    log = folder.parent / "bash.log"
    with log.open("w") as output:
        bash = subprocess.Popen(
            [*prefix, "bash", "-c", script],
            cwd=folder,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        try:
            bash.wait(PAGE_WITHIN_S)
        except subprocess.TimeoutExpired:
            os.killpg(bash.pid, signal.SIGKILL)
    return bash.wait(), log.read_text()


@pytest.mark.parametrize("page", pages_with_examples())
def test_examples_print_what_the_page_shows_and_leave_no_lab(page: str, tmp_path: Path) -> None:
    steps = steps_of(page)
    folder = tmp_path / "work"
    folder.mkdir()
    (folder / ".venv").symlink_to(sys.prefix)
    cli = Cli(tmp_path, topology="")
    path = os.pathsep.join([str(Path(sys.executable).parent), cli.env["PATH"]])
    # A newcomer's kernel is often older than this one, which the other pages use.
    prefix = stock_kernel.command_prefix(tmp_path / "kernel") if page == "README.md" else []

    try:
        code, output = run_in_bash(
            to_bash(steps), folder, {**cli.env, "PATH": path, "COLUMNS": "100"}, prefix
        )
        left = cli.home.labs()
    finally:
        cli.call("down", "--all", "--yes")

    output = output.replace(str(cli.home.root), "/home/you/.local/state/hvlab")
    output = output.replace(str(folder), "/home/you")
    problems = differences(steps, output)
    if code != 0:
        problems.append(f"bash exited with {code}, after this output:\n{output[-3000:]}")
    if problems:
        pytest.fail("\n\n".join([f"{page} differs from the product:", *problems]), pytrace=False)
    assert not left
    assert not [text for text in EXPECTED_OUTPUT.get(page, []) if text not in output], output
    if prefix:
        assert_ran_on_stock_kernel(json.loads((folder / "links/experiment.json").read_text()))


def assert_ran_on_stock_kernel(experiment: dict) -> None:
    features = experiment["starts"][0]["features"]
    assert int(features["rmem_max"]) == stock_kernel.BUFFER_LIMIT_BYTES
    assert int(features["wmem_max"]) == stock_kernel.BUFFER_LIMIT_BYTES
    assert {run["dirty_tracker"] for run in experiment["migrations"]} == {"map"}
