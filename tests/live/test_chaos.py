"""`hvlab chaos` on processes: it hurts, judges and heals, and nothing of it outlives its runner."""

import signal
import subprocess
from pathlib import Path

from cli.errors import DONE
from lab.process.procfs import runs
from tests.live.cli import ROOT, WITHIN_S, Cli

WORDS = ("chaos", "--fabric", "loopback", "--seed", "1")


def test_a_short_chaos_keeps_all_promises_and_tells_what_it_did(tmp_path: Path) -> None:
    cli = Cli(tmp_path, "")

    said = cli.data(*WORDS, "--minutes", "0.05", "--save", str(tmp_path), code=DONE, apart=True)

    assert (said["verdict"], said["lives"], said["broken"]) == ("pass", 1, [])
    assert said["migrations"] > 0
    assert cli.home.labs() == ()


def test_whoever_kills_the_runner_finds_nothing_of_its_lab_a_moment_later(tmp_path: Path) -> None:
    cli = Cli(tmp_path, "")
    with subprocess.Popen(
        cli.argv(*WORDS), cwd=ROOT, env=cli.env, stderr=subprocess.PIPE, text=True
    ) as runner:
        assert runner.stderr is not None
        assert next(line for line in runner.stderr if "vm vm1 on node1" in line)
        (lab,) = cli.home.labs()
        assert any(runs(process) for process in lab.processes)
        runner.send_signal(signal.SIGKILL)
        runner.stderr.read()  # ends when the guard does, which has the same one
        runner.wait(WITHIN_S)

    assert not any(runs(process) for process in lab.processes)
    assert cli.home.labs() == ()
