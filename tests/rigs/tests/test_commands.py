"""The rigs run as their `make` targets start them."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from cli.errors import EXIT_OK, EXIT_USAGE

pytestmark = [pytest.mark.live, pytest.mark.slow]


def run_rig(name, *args):
    return subprocess.run(
        [sys.executable, "-m", f"tests.rigs.{name}", *args],
        cwd=Path(__file__).parents[3],
        capture_output=True,
        text=True,
        check=False,
    )


def test_one_seed_is_replayed_and_recorded(tmp_path):
    record = tmp_path / "run.jsonl"

    done = run_rig("sim", "--storage", "--seed", "7", "--record", record)

    assert done.returncode == EXIT_OK, done.stderr
    assert record.stat().st_size > 0


def test_record_needs_a_single_seed(tmp_path):
    done = run_rig("sim", "--seeds", "3", "--record", tmp_path / "run.jsonl")

    assert done.returncode == EXIT_USAGE
    assert "needs a single seed" in done.stderr


def test_simulated_chaos_reports_its_migrations():
    done = run_rig("simulated_chaos", "--seed", "1", "--minutes", "1", "--json")

    assert done.returncode == EXIT_OK, done.stderr
    assert json.loads(done.stdout)["migrations"] > 0
