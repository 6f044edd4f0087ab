"""Commands that need the Docker engine, run inside a container of the Compose lab."""

import io
import json

import pytest
import rich.console

from cli.io.runner import LiveRunner, invoke
from lab.commands.program import program
from tests.cli.fake_api import FakeApi, serving
from tests.cli.invocation import PROGRAM  # noqa: F401 - opens the pipe that all event loops share

NETWORKS = [{"name": "csv", "role": 1}, {"name": "storage", "role": 0}]
NODE = {"name": "node1", "addresses": {"csv": "10.0.3.1", "storage": "10.0.8.1"}}
CONTAINER = "$(docker compose -p lab ps -q node1)"


@pytest.mark.live
@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ("fault kill node1", "-p lab kill node1 (undo with: docker compose -p lab start node1)"),
        ("fault unpause node1", "host: docker compose -p lab unpause node1"),
        ("power restart node1", "host: docker compose -p lab restart node1"),
        ("fault cut node1 --network csv", f"host: docker network disconnect lab_csv {CONTAINER} ("),
        ("fault isolate node1", f"; docker network disconnect lab_storage {CONTAINER} ("),
        ("fault heal san --node node1", "host: docker network connect --ip 10.0.8.1 lab_storage"),
        ("fault drop-inbound node1", "needs a lab that hvlab up started"),
        ("logs", "docker compose -p lab with logs"),
    ],
)
def test_error_has_the_docker_command(args, expected, tmp_path, monkeypatch):
    out = io.StringIO()
    with serving(FakeApi()) as api:
        api.respond("GET /nodes/node1", (200, NODE))
        api.respond("GET /networks", (200, NETWORKS))
        api.respond("GET /networks/csv", (200, NETWORKS[0]))
        monkeypatch.setenv("HVLAB_API", api.url)
        monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
        monkeypatch.setenv("HVLAB_COMPOSE_PROJECT", "lab")
        runner = LiveRunner(out=rich.console.Console(file=out))

        code = invoke(program, [*args.split(), "--json"], runner)

    error = json.loads(out.getvalue())["error"]
    assert (code, error["code"]) == (1, "needs-engine")
    assert expected in error["message"]


@pytest.mark.parametrize("command", ["ssh", "console"])
def test_guest_access_from_another_container_names_the_console(
    command, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    monkeypatch.setenv("HVLAB_COMPOSE_PROJECT", "lab")

    code = invoke(program, ["vm", command, "web01"], LiveRunner())

    assert code == 1
    assert "docker compose -p lab exec console hvlab" in " ".join(capsys.readouterr().err.split())
