"""Runs `make compose-test` on a machine whose Docker engine is installed but not running."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.net.compose import engine
from lab.net.compose.docker import succeeds
from tests.live.wires import needs_rights

ROOT = Path(__file__).parents[3]
WITHIN_S = 900.0

pytestmark = [
    needs_rights,
    pytest.mark.skipif(not engine.is_installed(), reason="no container engine is installed"),
    pytest.mark.skipif(succeeds("docker", "version"), reason="the engine that runs is left alone"),
]


@pytest.mark.slow
def test_compose_lab_starts_passes_its_demo_and_is_removed() -> None:
    # The example gets the same temporary lab as the scenarios that `make compose-test` adds.
    options = ["--no-powershell", "--no-scenarios", "--examples=clients"]
    done = subprocess.run(
        [sys.executable, "-m", "lab.containers", "test", *options],
        cwd=ROOT,
        env={**os.environ, "HVLAB_MIGRATION_PREFIX": "10.77.2"},
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "the console and the API need a token" in done.stdout
    assert "another user can neither use the API nor reach the SAN" in done.stdout
    assert "after a restart" in done.stdout
    assert "the host's connection survives its migration" in done.stdout
    assert "owned by the user" in done.stdout
    assert "1 passed, 9 deselected" in done.stdout
    assert "all checks passed" in done.stdout
