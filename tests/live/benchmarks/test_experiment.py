import csv
import json
import subprocess

import pytest

from hvlab import Refused, run_experiment
from lab.net.netns import records
from lab.process.home import Home
from lab.process.procfs import is_running
from tests.live.cli import Cli
from tests.support import stock_kernel
from tests.support.polling import wait_for

POLICY = """
from agent.policies import Policy

class Broken(Policy):
    name = "lab.broken"

    def decide(self, seen):
        raise ValueError("no decision")
"""
FILE = """
policies: [broken.py]
repeats: 1
fixed: {memory: 4MiB}
cases: [{name: "=<u>$a$"}, {name: broken, policy: lab.broken}]
"""


@pytest.mark.slow
def test_experiment_continues_after_a_torn_write_and_keeps_failed_runs(tmp_path):
    file, out = tmp_path / "e.yaml", tmp_path / "out"
    (tmp_path / "broken.py").write_text(POLICY)
    file.write_text(FILE)
    first = run_experiment(file, out)
    (out / "runs.jsonl").write_bytes((out / "runs.jsonl").read_bytes()[:-9])

    second = run_experiment(file, out)

    assert second["migrations"][0] == first["migrations"][0]
    good, bad = csv.DictReader((out / "migrations.csv").read_text().splitlines())
    assert (good["case"], good["outcome"], bad["outcome"]) == ("'=<u>$a$", "completed", "failed")
    assert "no decision" in bad["reason"]
    assert "<u>" not in (out / "report.html").read_text()
    file.write_text(FILE.replace("4MiB", "8MiB"))
    with pytest.raises(Refused, match="other cases"):
        run_experiment(file, out)


def test_killed_experiment_leaves_no_lab_running(tmp_path):
    cli, file = Cli(tmp_path, ""), tmp_path / "e.yaml"
    file.write_text("repeats: 1000\nfixed: {memory: 4MiB}\n")
    argv = cli.argv("experiment", str(file), f"--output={tmp_path / 'out'}")
    env = {**cli.env, "TMPDIR": str(tmp_path), "HVLAB_API": "unused"}
    with subprocess.Popen(argv, env=env, stderr=subprocess.PIPE, text=True) as running:
        notice = running.stderr.readline()
        first, second = running.stderr.readline(), running.stderr.readline()
        (lab,) = Home(next(tmp_path.glob("hvlab-experiment-*/home"))).running()
        running.kill()
        running.stderr.read()  # the watchdog holds it open until it has stopped the lab

    assert "--api" in notice
    assert "1000 to do" in first
    assert "a new lab" in first
    assert "completed" in second
    assert not any(map(is_running, lab.processes))


DEPARTURES = """
repeats: 1
warmup: 0
fixed: {memory: 4MiB, rate: 8MB/s, workload: "sweep:rate=20MB/s"}
cases:
  - {name: post-copy, policy: post-copy, downtime: 1ms}
  - {name: hit, action: migration-fails at=copy}
"""


@pytest.mark.slow
def test_rows_tell_of_a_refused_post_copy_and_of_a_failed_migration(tmp_path):
    cli = Cli(tmp_path, "")
    file = tmp_path / "e.yaml"
    file.write_text(DEPARTURES)
    argv = stock_kernel.command_prefix(tmp_path / "kernel")
    argv += cli.argv("experiment", str(file), f"--output={tmp_path / 'out'}", "--json")

    done = subprocess.run(argv, env=cli.env, capture_output=True, text=True)

    post_copy, hit = json.loads(done.stdout)["migrations"]
    assert post_copy["fallback"] == "post-copy-unavailable", done.stderr
    assert post_copy["outcome"] == "skipped"
    assert "refused" in post_copy["reason"]
    assert post_copy["blackout_s"] is None
    assert "Linux 6.7" in done.stderr
    assert hit["operation_outcome"] == "failed"
    assert hit["restarts"] == 0


USERS_LAB = """
name: mine
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {}, node2: {}}
vms: {bench: {memory: 4MiB, node: node1}}
"""
CONDITIONS = """
repeats: 1
warmup: 0
fixed: {memory: 64MiB, memory_in_use: 2MiB}
cases:
  - {name: crowded, link: 80Mbit/s, link_delay: 1ms, competing_traffic: 8Mbit/s}
  - {name: endless, link: 1Mbit/s, memory_in_use: 32MiB}
"""


def test_interrupted_experiment_keeps_its_runs_and_leaves_a_running_lab_as_it_was(tmp_path):
    file, out = tmp_path / "e.yaml", tmp_path / "out"
    file.write_text(CONDITIONS)
    with Cli(tmp_path, USERS_LAB).running("--relay") as cli:
        (before,) = cli.data("vm", "list")
        argv = cli.argv("experiment", str(file), f"--output={out}", "--name=mine")
        with subprocess.Popen(argv, env=cli.env, stderr=subprocess.PIPE, text=True) as running:
            try:
                next(line for line in running.stderr if "crowded" in line)
                wait_for(lambda: cli.data("migrations"), lambda attempts: len(attempts) == 2)
            finally:
                running.terminate()
                running.stderr.read()
        (after,) = cli.data("vm", "list")
        faults = records.cuts(cli.home.lab("mine").state_dir)

    (run,) = json.loads((out / "experiment.json").read_text())["migrations"]
    assert run["pages"] == 512
    assert run["competing_share"] is not None
    assert not faults
    for key in ("name", "node", "state", "epoch"):
        assert after[key] == before[key]


CLUSTER = """
name: mine
personality: 2012
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {switches: [lan], migrations_max: 5}, node2: {switches: [lan]}}
san: {luns: [{name: data, size: 256MiB, use: volume}]}
vms: {mine: {memory: 4MiB, node: node1}}
"""
ACTIONS = """
repeats: 1
warmup: 0
fixed: {memory: 4MiB, disk: 4MiB}
cases:
  - {name: crash, action: kill-guest, clients: 2, memory: 8MiB, workload: service+ledger}
  - name: endless
    action: drain
    vms: 2
    memory: 32MiB
    link: 1Mbit/s
    redirected: true
    properties: {MigrationsPerNode: 1}
    networks: {lan: {delay: 1ms}}
"""


def test_interrupted_drain_leaves_a_running_lab_as_it_was(tmp_path):
    file = tmp_path / "e.yaml"
    file.write_text(ACTIONS)
    with Cli(tmp_path, CLUSTER).running("--relay") as cli:
        (before,) = cli.data("vm", "list")
        argv = cli.argv("experiment", str(file), f"--output={tmp_path / 'out'}", "--name=mine")
        with subprocess.Popen(argv, env=cli.env, stderr=subprocess.PIPE, text=True) as running:
            try:
                next(line for line in running.stderr if "crash" in line)
                wait_for(lambda: cli.data("migrations"), bool)
            finally:
                running.terminate()
                running.stderr.read()
        (after,) = cli.data("vm", "list")
        nodes = cli.data("node", "list")
        (volume,) = cli.data("csv", "list")
        faults = records.cuts(cli.home.lab("mine").state_dir)

    (run,) = json.loads((tmp_path / "out" / "experiment.json").read_text())["migrations"]
    assert run["outage_s"] is not None, run
    assert run["dropped_connections"] == 2
    assert run["response_p99_s"] > run["outage_s"] / 2
    assert "guest restarting" in (tmp_path / "out" / "report.html").read_text()
    assert run["restarts"] == 1
    assert after["epoch"] == before["epoch"]
    assert [node["state"] for node in nodes] == ["Up", "Up"]
    assert [node["migration_slots"] for node in nodes] == [5, 2]
    assert not volume["redirected"]
    assert not faults


@pytest.mark.slow
def test_storage_move_copies_a_filled_disk(tmp_path):
    file = tmp_path / "e.yaml"
    file.write_text(
        "repeats: 2\nwarmup: 0\nfixed: {memory: 8MiB, action: storage-move, disk: 8MiB, "
        "disk_in_use: all, workload: 'ledger:rate=10/s', networks.storage.rate: 100Mbit/s}"
    )
    runs = run_experiment(file, tmp_path / "out")["migrations"]

    assert [run["outcome"] for run in runs] == ["completed", "completed"]
    assert runs[0]["theory_s"] == pytest.approx((8 << 20) / 11.955e6, rel=0.001)
    assert runs[0]["total_s"] >= runs[0]["theory_s"], "the data did not cross the link"
