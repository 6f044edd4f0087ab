"""Bad requests, frames and datagrams and duplicate processes leave the cluster unaffected."""

import os
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from cli.errors import EXIT_FAILED
from protocol.codec import FRAME_BYTES_MAX, LENGTH, encode, encode_frame
from protocol.messages import Ping
from protocol.names import ClusterId, Term
from tests.live.bad_input_lab import ANSWERED_WITHIN_S, BadInputLab, short
from tests.live.cli import ROOT, WITHIN_S

GROWN_BYTES_MAX = 32 * 2**20
"""What a program may grow by while it is shouted at; a frame that was believed takes far more."""

# ---- HTTP

VM = {"name": "a", "memory": "1MiB"}


@pytest.mark.parametrize(
    ("method", "path", "body", "status", "fragment"),
    [
        ("POST", "/vms", b"{not json", 422, "The body is not valid JSON"),
        ("POST", "/vms", b"\xff\xfe", 422, "The body is not valid JSON"),
        ("POST", "/vms", b"[" * 60_000, 422, "The body is not valid JSON: recursion limit"),
        ("POST", "/vms", b"", 422, "The body is not valid JSON"),
        ("POST", "/vms", [VM], 422, "must be a JSON object with name, memory, node"),
        ("POST", "/vms", b" " * 70_000, 413, "exceeds the limit of 65536 bytes: send a smaller"),
        (
            "POST",
            "/vms",
            {**VM, "colour": "red"},
            422,
            "Unknown field 'colour': expected name, memory",
        ),
        (
            "POST",
            "/vms",
            {**VM, "name": 7},
            422,
            "Invalid field 'name' (input should be a valid string",
        ),
        ("POST", "/vms", {**VM, "memory": True}, 422, "Invalid field 'memory'"),
        ("POST", "/vms", {**VM, "memory": 2**70}, 422, "No node has"),
        ("POST", "/vms", {**VM, "memory": 0}, 422, "cannot have 0 bytes"),
        ("POST", "/vms", {**VM, "memory": -4096}, 422, "cannot have -4096 bytes"),
        ("POST", "/vms", {**VM, "memory": 4097}, 422, "use 4096 or 8192"),
        ("POST", "/vms", {**VM, "memory": "12 parsecs"}, 422, "invalid size '12 parsecs'"),
        ("POST", "/vms", {**VM, "memory": "1" * 5000}, 422, "longer than 100 characters"),
        ("POST", "/vms", {**VM, "workload": "dance"}, 422, "unknown workload 'dance'"),
        ("POST", "/vms", {**VM, "workload": "wave:set=2MiB"}, 422, "must be 0 to 1048576 bytes"),
        ("POST", "/vms", {**VM, "start": "yes"}, 422, "Invalid field 'start'"),
        ("POST", "/vms", {**VM, "name": "."}, 422, "Invalid VM name '.'"),
        ("POST", "/vms", {**VM, "name": "a\n"}, 422, "Invalid VM name 'a\\n'"),
        ("POST", "/vms", {**VM, "name": "sql01"}, 409, "already exists: choose another name"),
        ("POST", "/vms", {**VM, "node": "node9"}, 404, "no node 'node9'"),
        ("POST", "/vms", {"name": "a"}, 422, "Missing field 'memory'"),
        ("POST", "/vms/sql01/migrate", {"to": "node1"}, 409, "choose another node"),
        ("POST", "/vms/sql01/migrate", {"to": "node3"}, 409, "node3 is Paused"),
        ("POST", "/vms/sql01/migrate", {"to": "node9"}, 404, "no node 'node9'"),
        ("POST", "/vms/sql01/migrate", {"to": 7}, 422, "Invalid field 'to'"),
        ("POST", "/vms/sql01/migrate", {"policy": "magic"}, 422, "choose one of 2008r2"),
        ("POST", "/vms/off01/migrate", {"to": "node1"}, 409, "off01 is off: start it"),
        ("POST", "/vms/nope/migrate", {}, 404, "There is no VM 'nope'"),
        ("POST", f"/vms/{'n' * 4000}/migrate", {}, 404, "names have 1 to 100 printable characters"),
        ("POST", "/vms/%00/migrate", {}, 404, "Invalid name '\\x00'"),
        ("GET", "/attempts/99999", None, 404, "no migration attempt '99999': check the"),
        ("GET", "/attempts/last", None, 404, "no migration attempt 'last': check the"),
        ("POST", "/attempts/99999/cancel", None, 404, "no migration attempt 99999: check the"),
        ("GET", "/attempts?limit=0", None, 422, "Invalid field 'limit'"),
        ("GET", "/log?after=-1", None, 422, "Invalid field 'after'"),
        ("GET", "/events?after=soon", None, 422, "Invalid field 'after'"),
        ("GET", "/status?verbose=1", None, 422, "takes no query parameters: remove"),
        ("GET", "/nothing", None, 404, "Unknown path /api/v1/nothing: /api/docs lists"),
        ("PUT", "/vms", VM, 405, "PUT is not allowed: /api/v1/vms supports GET, POST"),
        ("POST", "/cluster", {"name": "b", "nodes": ["node1"]}, 409, "leads cluster bad"),
        ("POST", "/cluster", {"name": "b", "nodes": []}, 422, "Invalid field 'nodes'"),
        ("POST", "/nodes", {"node": "node9"}, 409, "node9 is not connected: start its agent"),
        ("POST", "/nodes", {"node": "node1"}, 409, "node1 already belongs to this cluster: name"),
        ("POST", "/nodes/node9/pause", {}, 404, "no node 'node9'"),
        ("POST", "/nodes/node1/pause", {"drain": "yes"}, 422, "Invalid field 'drain'"),
    ],
    ids=short,
)
def test_invalid_request_gets_a_4xx_with_a_one_line_message(
    unchanged_lab: BadInputLab, method: str, path: str, body: Any, status: int, fragment: str
) -> None:
    answered, data = unchanged_lab.ask(method, path, body)

    message = data["error"]["message"]
    assert answered == status, message
    assert fragment in message
    assert len(message) < 400
    assert "\n" not in message


@pytest.mark.parametrize(
    ("headers", "status", "fragment"),
    [
        ({"Host": "evil.example"}, 403, "'evil.example' is not allowed: address this server by IP"),
        ({"Origin": "http://evil.example"}, 403, "Cross-origin requests are not allowed"),
        ({"Origin": "null"}, 403, "call the API from a program"),
        ({"Content_Type": "text/plain"}, 415, "content type text/plain: send application/json"),
    ],
    ids=short,
)
def test_request_from_a_foreign_web_page_is_rejected(
    unchanged_lab: BadInputLab, headers: dict[str, str], status: int, fragment: str
) -> None:
    answered, data = unchanged_lab.ask("POST", "/vms", VM, **headers)

    assert answered == status
    assert fragment in data["error"]["message"]


def test_non_http_bytes_get_a_400_or_a_closed_connection(unchanged_lab: BadInputLab) -> None:
    where = urlsplit(unchanged_lab.record.api)
    for noise in (b"GET /" + b"x" * 9000 + b" HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x02\0\r\n\r\n"):
        with socket.create_connection((where.hostname, where.port), ANSWERED_WITHIN_S) as link:
            link.sendall(noise)
            assert link.recv(4096).startswith(b"HTTP/1.0 400 ") or link.recv(1) == b""


# ---- frames and datagrams


PING = Ping(ClusterId("none"), Term(7), 1)


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def hung_up(where: tuple[str, int], *pieces: bytes) -> bool:
    """Return whether the peer closes the connection during or soon after this data."""
    with socket.create_connection(where, ANSWERED_WITHIN_S) as link:
        try:
            for piece in pieces:
                link.sendall(piece)
            while link.recv(65536):
                pass
        except (ConnectionResetError, BrokenPipeError):
            return True
        return True  # a socket that stays open raises TimeoutError instead


@pytest.mark.parametrize("size", [2**32 - 1, FRAME_BYTES_MAX + 1])
def test_oversized_frame_closes_only_its_connection(unchanged_lab: BadInputLab, size: int) -> None:
    record = unchanged_lab.record
    programs = {"coordinator": record.coordinators[0].pid, "node1": record.node("node1").pid}
    before = {name: resident_bytes(pid) for name, pid in programs.items()}
    body = b"\xee" * 2**20

    for where in (unchanged_lab.control(), (unchanged_lab.address("node1"), 6600)):
        assert hung_up(where, LENGTH.pack(size), *([body] * 16))

    for name, pid in programs.items():
        assert resident_bytes(pid) - before[name] < GROWN_BYTES_MAX


@pytest.mark.parametrize(
    "noise",
    [
        LENGTH.pack(3) + b"\xff\xff\xff",
        LENGTH.pack(1) + b"\x01",
        encode_frame(PING)[:-1] + b"\xc1",
        b"\xa5" * 4096,
        LENGTH.pack(0),
        b"GET / HTTP/1.1\r\n\r\n",
    ],
    ids=["version", "short", "msgpack", "noise", "empty", "http"],
)
def test_garbage_closes_only_its_connection(unchanged_lab: BadInputLab, noise: bytes) -> None:
    for where in (unchanged_lab.control(), (unchanged_lab.address("node1"), 6600)):
        assert hung_up(where, noise)


def test_garbage_on_the_heartbeat_port_is_ignored(unchanged_lab: BadInputLab) -> None:
    pid = unchanged_lab.record.node("node1").pid
    before = resident_bytes(pid)
    newest = unchanged_lab.get("/log")[-1]["index"]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as noise:
        for size in (0, 1, 2, 5, 100, 1472, 9000, 60_000):
            for _ in range(50):
                noise.sendto(os.urandom(size), (unchanged_lab.address("node1"), 3343))
        noise.sendto(encode(PING), (unchanged_lab.address("node1"), 3343))

    assert resident_bytes(pid) - before < GROWN_BYTES_MAX
    assert [row["text"] for row in unchanged_lab.get(f"/log?after={newest}")] == []


# ---- seconds of what may be there once


def refused(argv: list[str]) -> str:
    """Return the one-line error of a program that must refuse to start."""
    done = subprocess.run(
        argv, cwd=ROOT, capture_output=True, text=True, timeout=WITHIN_S, check=False
    )
    assert (done.returncode, done.stdout) == (EXIT_FAILED, ""), done.stderr
    assert "Traceback" not in done.stderr
    return done.stderr.splitlines()[-1]


def with_options(argv: tuple[str, ...], **options: str) -> list[str]:
    """Return `argv` with the named options replaced."""
    words = list(argv)
    for name, value in options.items():
        words[words.index(f"--{name.replace('_', '-')}") + 1] = value
    return words


def test_a_second_coordinator_on_the_same_store_is_refused(unchanged_lab: BadInputLab) -> None:
    first = unchanged_lab.record.coordinators[0]

    stderr = refused(list(first.argv))

    assert stderr.startswith("coordinator: the store ")
    assert f"is locked by the coordinator with pid {first.pid}: stop that one" in stderr


def test_a_coordinator_whose_ports_are_in_use_is_refused(
    unchanged_lab: BadInputLab, tmp_path: Path
) -> None:
    first = unchanged_lab.record.coordinators[0]
    host, port = unchanged_lab.control()

    stderr = refused(with_options(first.argv, state_dir=str(tmp_path / "new")))
    assert f"{host} port {port}" in stderr or f"{host}:{port}" in stderr
    assert "in use" in stderr

    free = [sys.executable, "-m", "coordinator", "--listen", "127.0.0.1:0"]
    free += ["--secret-file", str(tmp_path / "cluster.secret"), "--create-secret"]
    api = urlsplit(unchanged_lab.record.api).netloc
    stderr = refused([*free, "--state-dir", str(tmp_path / "other"), "--api", api])
    assert "port 8480 for the API" in stderr
    assert "in use" in stderr


def test_a_second_agent_of_the_same_node_is_refused(
    unchanged_lab: BadInputLab, tmp_path: Path
) -> None:
    first = unchanged_lab.record.node("node2")

    stderr = refused(list(first.argv))
    assert (
        f"is in use by the agent with pid {first.pid}; give each node a separate folder" in stderr
    )

    stderr = refused(with_options(first.argv, state_dir=str(tmp_path / "new")))
    assert "UDP port 3343: Address already in use; free the port or choose another" in stderr

    stderr = refused(
        with_options(first.argv, state_dir=str(tmp_path / "other"), heartbeat_port="0")
    )
    assert "TCP port 6600: Address already in use; stop the program that uses it" in stderr
