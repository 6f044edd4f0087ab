"""A lab's cluster secret: private, enforced, and visible in the status when a node lacks it."""

import contextlib
import socket
import stat
import subprocess

import pytest

from cli.errors import EXIT_USAGE
from lab.deploy.tokens import secret_path
from protocol.auth.datagrams import DATA
from protocol.codec import encode
from protocol.messages import Echo
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.support.polling import wait_for

TOPOLOGY = """\
name: secret
networks: {one: {subnet: 10.0.1.0/24}, two: {subnet: 10.0.2.0/24}}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
"""


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    made = Cli(tmp_path_factory.mktemp("secret"), TOPOLOGY)
    with made.running():
        yield made


def until(find):
    return wait_for(find, bool, WITHIN_S)


def lines_with(path, *fragments):
    return [
        line
        for line in path.read_text().splitlines()
        if all(fragment in line for fragment in fragments)
    ]


def agent_argv(cli, name, folder, *options):
    record = cli.home.lab("secret")
    return [
        *record.node("node1").argv[:3],
        *("--node", name, "--state-dir", str(folder / name), "--memory-bytes", "4096"),
        *("--network", f"one={record.node('node1').addresses['one']}"),
        *("--heartbeat-port", "0", "--migration-port", "0"),
        *("--coordinator", record.coordinators[0].control[0], *options),
    ]


@contextlib.contextmanager
def agent(cli, name, folder, *options):
    log = folder / f"{name}.log"
    argv = agent_argv(cli, name, folder, *options)
    with (
        log.open("w") as out,
        subprocess.Popen(argv, cwd=ROOT, env=cli.env, stdout=out, stderr=out) as process,
    ):
        try:
            yield log
        finally:
            process.terminate()


def test_the_secret_is_private_and_in_no_other_file(cli):
    record = cli.home.lab("secret")
    path = secret_path(record.state_dir)
    value = path.read_bytes().strip()

    files = [file for file in record.state_dir.rglob("*") if file.is_file()]

    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert [file for file in files if value in file.read_bytes()] == [path]


def test_an_agent_rejects_a_datagram_without_the_secret(cli):
    record = cli.home.lab("secret")
    node = record.node("node2")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.sendto(encode(Echo(1)), (node.addresses["one"], node.ready["heartbeat_port"]))

        assert until(lambda: lines_with(record.log_path("node2"), "it has no cluster secret"))
        with pytest.raises(BlockingIOError):
            sock.recv(100, socket.MSG_DONTWAIT)


def test_heartbeats_with_another_secret_are_in_the_status_under_the_senders_name(cli):
    record = cli.home.lab("secret")
    receiver, sender = record.node("node1"), record.node("node2").addresses["two"]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind((sender, 0))
        sock.sendto(DATA + bytes(60), (receiver.addresses["two"], receiver.ready["heartbeat_port"]))

    (row,) = until(
        lambda: [
            rejection
            for rejection in cli.data("status")["rejected_by_nodes"]
            if rejection["node"] == "node1"
        ]
    )

    assert (row["peer"], row["address"], row["count"]) == ("node2", sender, 1)
    assert "secret differs" in row["reason"]
    assert f"with node2 at {sender} (1 time, seen by node1)" in cli.call("status")[1]


def test_agents_with_another_secret_are_logged_once_and_listed(cli, tmp_path):
    other, record = tmp_path / "other.secret", cli.home.lab("secret")
    assert cli.data("secret", "create", str(other)) == {"file": str(other)}
    assert "already exists" in cli.call("secret", "create", str(other))[2]

    def repeated():
        rows = cli.data("status")["rejected"]
        return len(rows) == 2 and all(row["count"] >= 3 for row in rows) and rows

    with (
        agent(cli, "stray", tmp_path, "--secret-file", str(other)) as stray_log,
        agent(cli, "wrong", tmp_path, "--secret-file", str(other)) as wrong_log,
    ):
        stray, wrong = until(repeated)
        shown = cli.call("status")[1]

    assert (stray["peer"], wrong["peer"]) == ("stray", "wrong")
    assert "secret differs" in stray["reason"]
    assert "secret differs" in wrong["reason"]
    assert "secret differs" in shown
    for row, log in ((stray, stray_log), (wrong, wrong_log)):
        theirs = lines_with(record.log_path("coordinator"), f"peer={row['peer']} ")
        ours = lines_with(log, "authentication-failed")
        assert 1 <= len(theirs) < row["count"]
        assert 1 <= len(ours) < row["count"]
    assert [node["name"] for node in cli.data("status")["nodes"]] == ["node1", "node2"]


def test_an_agent_does_not_start_without_a_secret(cli, tmp_path):
    argv = agent_argv(cli, "bare", tmp_path)

    done = subprocess.run(
        argv, cwd=ROOT, env=cli.env, capture_output=True, text=True, timeout=WITHIN_S
    )

    assert done.returncode == EXIT_USAGE
    assert "hvlab secret create" in done.stderr
    assert not (tmp_path / "bare").exists()


def test_a_secret_file_that_others_can_read_is_a_usage_error(cli, tmp_path):
    path = tmp_path / "open.secret"
    path.write_text("a" * 32)
    path.chmod(0o644)
    env = {**cli.env, "HVLAB_SECRET_FILE": str(path)}

    done = subprocess.run(
        agent_argv(cli, "open", tmp_path), cwd=ROOT, env=env, capture_output=True, text=True
    )

    assert done.returncode == EXIT_USAGE
    assert "chmod 600" in done.stderr
