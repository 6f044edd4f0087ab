"""`hvlab console` as a process: its output, its errors, and its end."""

import contextlib
import json
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_USAGE
from lab.deploy.console_record import running_console
from lab.process.procfs import is_running
from tests.live.cli import ROOT, Cli

TOPOLOGY = """\
name: one
networks:
  management: {subnet: 10.0.1.0/24}
nodes:
  node1: {memory: 1GiB}
"""


def fetch(url: str) -> str:
    handlers = (urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({}))
    with urllib.request.build_opener(*handlers).open(url, timeout=60) as response:
        return response.read().decode()


@pytest.fixture
def cli(tmp_path: Path) -> Cli:
    return Cli(tmp_path, TOPOLOGY)


@pytest.fixture
def closed_port():
    """A port of this test on which nothing listens."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


def test_first_line_is_the_address_and_no_coordinator_is_needed(cli, closed_port, tmp_path) -> None:
    token_file = tmp_path / "token"
    options = ("--api", f"http://127.0.0.1:{closed_port}", "--token-file", str(token_file))
    argv = cli.argv("console", "--port", "0", "--no-browser", *options)
    with subprocess.Popen(
        argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            url = process.stdout.readline().strip()
            page = fetch(url)
        finally:
            process.terminate()

    assert url.startswith("http://127.0.0.1:")
    assert url.endswith(f"/?token={token_file.read_text().strip()}")
    assert token_file.stat().st_mode & 0o777 == 0o600
    assert "No coordinator answers" in page
    assert process.returncode == 0


def test_console_of_up_is_started_once_and_ends_with_the_lab(cli) -> None:
    try:
        first = cli.data("up", str(cli.topology), "--console", apart=True)
        cli.data("fault", "kill", "node1")
        again = cli.data("up", "--name", "one", "--console", apart=True)
        process, url = running_console(Path(first["state_dir"]))
        page = fetch(url)
        docs = fetch(first["api"])
    finally:
        cli.data("down", "--all", "--yes", apart=True)

    assert first["console"] == again["console"] == url
    assert "Cluster one" in page
    assert "/api/v1/status" in docs
    assert not is_running(process)


@pytest.mark.parametrize(
    ("options", "code", "named"),
    [
        ((), EXIT_NO_API, "hvlab up"),
        (("--api", "nonsense"), EXIT_USAGE, "'nonsense'"),
        (("--port", "70000"), EXIT_USAGE, "70000"),
        (("--public-url", "localhost:8481"), EXIT_USAGE, "--public-url"),
    ],
)
def test_bad_options_are_explained(cli, options, code, named) -> None:
    ended, out, err = cli.call("console", *options)

    assert (ended, out) == (code, "")
    assert named in err


def test_port_in_use_is_explained(cli, closed_port) -> None:
    with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as taken:
        port = str(taken.getsockname()[1])
        ended, _, err = cli.call(
            "console", "--api", f"http://127.0.0.1:{closed_port}", "--port", port
        )

    assert ended == EXIT_FAILED
    assert port in err
    assert "--port" in err


def test_other_commands_do_not_import_the_web_server() -> None:
    script = (
        "import json, sys; from lab.__main__ import program; program(); "
        "import lab.deploy.supervisor, lab.commands.demo.runner; "
        "print(json.dumps(list(sys.modules)))"
    )
    done = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, check=True)

    assert not {"nicegui", "fastapi", "starlette", "uvicorn"} & set(json.loads(done.stdout))
