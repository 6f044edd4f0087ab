"""Cleanup after an interrupted benchmark."""

import signal
import subprocess
from pathlib import Path

from cli.errors import EXIT_FAILED
from lab.bench.experiment.saved import read_saved
from lab.process.home import Home
from lab.process.procfs import is_running
from tests.live.cli import ROOT, WITHIN_S, Cli


def test_terminating_a_benchmark_stops_its_lab_and_keeps_its_runs(tmp_path: Path) -> None:
    cli = Cli(tmp_path, "")
    file = tmp_path / "bench.json"
    with subprocess.Popen(
        cli.argv("bench", "drain", "--rounds", "1", f"--json-file={file}"),
        cwd=ROOT,
        env={**cli.env, "TMPDIR": str(tmp_path)},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    ) as measuring:
        assert measuring.stderr is not None
        assert next(line for line in measuring.stderr if line.startswith("[1/"))
        (home,) = tmp_path.glob("hvlab-experiment-*/home")
        (lab,) = Home(home).labs()
        assert any(is_running(process) for process in lab.processes)
        measuring.send_signal(signal.SIGTERM)
        stderr = measuring.stderr.read()
        assert measuring.wait(WITHIN_S) == EXIT_FAILED

    assert "hvlab: interrupted before completion" in stderr
    assert not any(is_running(process) for process in lab.processes)
    assert not home.exists()
    assert read_saved(file).runs
