"""What `make compose-test` checks of a user's clients: on the host, and in containers."""

import contextlib
import http.client
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.common.polling import until
from lab.containers.compose_file import CONSOLE
from lab.containers.demo import hvlab
from lab.containers.published import api_urls
from lab.net.compose.docker import compose_argv, container, network, run_command
from protocol.api.attempts import Attempt
from tests.compose.project import TIMEOUT_S, Project, expect

WEB = "web01"
LINUX = "linux01"
REDIS_PORT = 6379
"""A port of the VM that is not published."""

REDIS_PING = b"*1\r\n$4\r\nPING\r\n"
MIGRATIONS = 10
LOAD_FILE = "compose.load.yaml"
LOAD_ERROR = re.compile(r"\[\d+\]\s+Get |\[(?!200)\d+\]\s+\d+ responses")

FETCH = """
import sys, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
print(opener.open(f"http://{sys.argv[1]}/", timeout=60).status)
"""
PING = f"""
import socket, sys
link = socket.create_connection((sys.argv[1], {REDIS_PORT}), timeout=60)
link.sendall({REDIS_PING!r})
print(link.makefile().readline())
"""


async def check_host(project: Project) -> None:
    address = (await hvlab(api_urls(), "vm", "show", WEB))["compose"]["host"]
    expect(f"the published address of {WEB}", address, project.compose("port", WEB, "80"))
    expect("its name inside the lab", project.hvlab("vm", "show", WEB)["compose"]["name"], WEB)
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.connect()
        connection.auto_open = False
        expect(f"the answer of {WEB}", _get(connection), 200)
        project.hvlab("migrate", WEB)
        expect("the answer on the same connection", _get(connection), 200)
    _expect_answer_by_name(project, WEB)
    expect("the answer at a port that is not published", _run_client(project, PING, WEB), "+PONG")
    project.note(f"a container reaches {WEB}, and the host's connection survives its migration")


def _get(connection: http.client.HTTPConnection) -> int:
    connection.request("GET", "/")
    with connection.getresponse() as response:
        response.read()
        return response.status


def _expect_answer_by_name(project: Project, vm: str) -> None:
    expect(f"the answer of {vm} to a container", _run_client(project, FETCH, vm), "200")


def _run_client(project: Project, program: str, vm: str) -> str:
    image = run_command(["docker", "inspect", "--format", "{{.Image}}", container(CONSOLE)])
    options = ("--rm", "--user=1000", "--entrypoint=python", "--network")
    argv = ["docker", "run", *options, network(project.client_network), image, "-c", program, vm]
    return run_command(argv)


async def check_load(project: Project) -> None:
    load = project.with_file(LOAD_FILE)
    load.compose("up", "--wait", "load")
    for _ in range(MIGRATIONS):
        project.hvlab("migrate", WEB)
    reports = await _until_next_report(load)
    expect("answers to the load generator", "[200]" in reports, True)
    expect("its errors", LOAD_ERROR.findall(reports), [])
    project.compose("kill", project.hvlab("vm", "show", WEB)["node"])
    await project.up()
    expect("errors in a failover", bool(LOAD_ERROR.search(await _until_next_report(load))), True)
    load.compose("rm", "--stop", "--force", "load")
    project.note(f"the load generator had no error in {MIGRATIONS} migrations, and saw a failover")


async def _until_next_report(load: Project) -> str:
    """Return all reports, once they cover the present."""
    before = load.compose("logs", "load")

    async def grown() -> str | None:
        reports = load.compose("logs", "load")
        return reports if len(reports) > len(before) else None

    return await until("the load generator printed no report", grown, TIMEOUT_S, every_s=1.0)


def check_linux_guest(project: Project) -> None:
    project.hvlab("vm", "create", LINUX, "--guest=linux", "--memory=256MiB", "--disk=256MiB")

    def open_session(command: str) -> "subprocess.Popen[str]":
        return subprocess.Popen(
            [*compose_argv(), "exec", "-T", CONSOLE, "hvlab", "vm", command, LINUX],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=project.env,
            cwd=project.folder,
        )

    with open_session("ssh") as ssh:
        assert ssh.stdin is not None
        assert ssh.stdout is not None
        print("kept=21; echo ready", file=ssh.stdin, flush=True)
        expect("the answer by ssh", "ready\n" in ssh.stdout, True)
        moved: Attempt = project.hvlab("migrate", LINUX, "--verify", "full")
        expect("the migration", (moved["outcome"], moved["verified"]), ("completed", True))
        answer, _ = ssh.communicate("echo $((kept * 2))\n", TIMEOUT_S)
        expect("the same shell's answer", answer, "42\n")
    with _documented_proxy(project):
        with open_session("console") as serial:
            answer, _ = serial.communicate("echo on-$(hostname)\n", TIMEOUT_S)
            expect("an answer on the serial console", f"on-{LINUX}" in answer, True)
        _expect_answer_by_name(project, LINUX)
    project.hvlab("vm", "stop", LINUX)
    project.hvlab("vm", "delete", LINUX)
    project.note("a Linux guest migrated under an open ssh session, and answers by its name")


@contextlib.contextmanager
def _documented_proxy(project: Project) -> Iterator[None]:
    """Run the Linux guest's container from the override file that the manual prints."""
    manual = (project.folder / "README.md").read_text(encoding="utf-8")
    blocks = re.findall(r"```yaml\n(.*?)```", manual, re.DOTALL)
    (text,) = (block for block in blocks if f"hostname: {LINUX}" in block)
    with tempfile.TemporaryDirectory() as folder:
        override = Path(folder, "compose.override.yaml")
        override.write_text(text.replace("compose.yaml", project.files[0]), encoding="utf-8")
        extended = project.with_file(str(override))
        extended.compose("up", "--wait", LINUX)
        yield
        extended.compose("rm", "--stop", "--force", LINUX)
