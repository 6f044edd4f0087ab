"""`hvlab chaos` on real processes: it injects, checks and heals, and leaves nothing behind."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cli.errors import EXIT_OK, EXIT_USAGE
from lab.deploy.worker_probe import workers
from lab.process.procfs import is_running, send_signal
from tests.live.cli import ROOT, WITHIN_S, Cli

WORDS = ("chaos", "--fabric", "loopback", "--seed", "1")


def test_short_chaos_run_passes_and_reports_its_activity(tmp_path: Path) -> None:
    cli = Cli(tmp_path, "")

    said = cli.data(*WORDS, "--minutes", "0.05", "--save", str(tmp_path), code=EXIT_OK, apart=True)

    assert (said["verdict"], said["runs"], said["failed_runs"]) == ("pass", 1, [])
    assert said["migrations"] > 0
    assert cli.home.labs() == ()


def test_live_only_scenario_of_the_reference_passes(tmp_path):
    page = (ROOT / "docs/reference/scenarios.md").read_text()
    script = tmp_path / "script"
    script.write_text(
        page.partition("### Live-only commands")[2].split("```")[1].removeprefix("text\n")
    )

    result = Cli(tmp_path, "").data("play", str(script), "--fabric", "loopback", apart=True)

    assert result["verdict"] == "pass"
    assert result["played"][0]["expected"][-1]["words"] == "db on node2"


def test_script_by_the_clock_has_lifetimes_triggers_and_clients(tmp_path):
    script = tmp_path / "script"
    script.write_text(
        "with nodes 1\n"
        "0 run vm create db\n"
        "0 recover\n"
        "when db on node1: fault pause-coordinator for=300ms\n"
        "expect client-gap < 60s\n"
    )

    result = Cli(tmp_path, "").data("play", str(script), "--fabric", "loopback", apart=True)

    assert result["verdict"] == "pass"


def test_restart_that_the_script_did_not_cause_is_reported(tmp_path):
    script = tmp_path / "script"
    script.write_text(
        "with nodes 1\n"
        "0 run vm create db --memory 4MiB --workload wave:rate=100KB/s\n"
        "0 recover\n"
        "0 set QuorumArbitrationTimeMax=30\n"  # a plain verb excuses only what it can cause
        "0 run status\n"
        "5 recover\n"
    )
    cli = Cli(tmp_path, "")
    argv = cli.argv("play", str(script), "--fabric", "loopback")
    with subprocess.Popen(argv, env=cli.env, stderr=subprocess.PIPE, text=True) as runner:
        assert next(line for line in runner.stderr if "run status" in line)
        (lab,) = cli.home.labs()
        (guest,) = workers(lab, "db")
        with guest:
            send_signal(guest.process, signal.SIGKILL)
        output = runner.stderr.read()

    assert runner.returncode != EXIT_OK
    assert "db lost its memory without need" in output


def test_schedule_of_plain_verbs_replays_and_its_faults_count(tmp_path):
    script = tmp_path / "script"
    script.write_text(
        "with nodes 3 mode NodeMajority grace 10\n0 vm vm1 on node1\n"
        "3 kill node1\n7 restart node1\n"
    )

    said = Cli(tmp_path, "").data(
        *WORDS, "--replay", str(script), "--tries", "0", "--save", str(tmp_path), apart=True
    )

    assert said["failovers"] == 1
    assert said["examined"]["faults and operations"] == 1


def test_killing_the_runner_removes_its_lab(tmp_path: Path) -> None:
    cli = Cli(tmp_path, "")
    with subprocess.Popen(
        cli.argv(*WORDS), cwd=ROOT, env=cli.env, stderr=subprocess.PIPE, text=True
    ) as runner:
        assert runner.stderr is not None
        assert next(line for line in runner.stderr if "vm create vm1" in line)
        (lab,) = cli.home.labs()
        assert any(is_running(process) for process in lab.processes)
        runner.send_signal(signal.SIGKILL)
        runner.stderr.read()  # ends when the guard does, which has the same one
        runner.wait(WITHIN_S)

    assert not any(is_running(process) for process in lab.processes)
    assert cli.home.labs() == ()


def check_storage_result(result, rounds):
    assert list(result) == [
        "verdict",
        "seed",
        "rounds",
        "refused",
        "actions",
        "counted",
        "stuck",
        "wrong",
        "unknown",
        "seconds",
    ]
    assert (result["verdict"], result["seed"]) == ("pass", 1)
    assert (result["stuck"], result["wrong"], result["unknown"]) == ("", [], [])
    assert result["rounds"] + result["refused"] == rounds
    assert result["counted"] > 0


def test_storage_rounds_end_with_a_check_of_the_disks(tmp_path):
    done = subprocess.run(
        [sys.executable, "-m", "tests.rigs.storage_chaos", "--rounds", "2", "--json"],
        cwd=ROOT,
        env=Cli(tmp_path, "").env,
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )

    assert done.returncode == EXIT_OK, (done.stdout, done.stderr)
    check_storage_result(json.loads(done.stdout), rounds=2)
    assert "round 1 of 2" in done.stderr


@pytest.mark.parametrize(
    ("flags", "named"),
    [
        ("--fabric simulated", "hvlab play"),
        ("--guest linux --fabric compose", "--fabric loopback"),
    ],
)
def test_flags_that_do_not_fit_together_are_a_usage_error(tmp_path, flags, named):
    code, _, error = Cli(tmp_path, "").call("chaos", *flags.split())

    assert code == EXIT_USAGE
    assert named in error
