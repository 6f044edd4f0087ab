"""An endpoint dies, freezes, is cut and comes back with its node, and survives a resume."""

import asyncio
import contextlib
import socket
import stat
import subprocess

import psutil
import pytest
import requests
import yaml
from pypsrp.shell import Process, WinRS

from hvlab import WinrmEndpoint
from lab.common.polling import until
from lab.deploy.pwsh.install import find_pwsh
from lab.process.home import locked
from tests.live.cli import WITHIN_S, Cli
from tests.live.wires import needs_rights
from tests.support.pwsh import needs_pwsh
from tests.windows.live.winrm_clients import (
    POWER_COMMANDS,
    assert_shadowed,
    endpoint_processes,
    is_alive,
    pywinrm,
    winrm_lab,
    wsman,
)

pytestmark = [needs_pwsh, pytest.mark.slow]

SILENCE_S = 0.5
TOPOLOGY = """
name: one
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes: {node1: {memory: 1GiB}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with winrm_lab(tmp_path_factory.mktemp("winrm"), topology=TOPOLOGY, relay=True) as lab:
        yield lab


def hostname(endpoint):
    with pywinrm(endpoint) as session:
        return session.run_cmd("hostname").std_out.decode().strip()


def assert_silent(endpoint):
    with pytest.raises(requests.Timeout):
        requests.post(endpoint.url, timeout=SILENCE_S)


def assert_refuses_connections(endpoint):
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((endpoint.host, endpoint.port)).close()


@contextlib.contextmanager
def running(endpoint, script):
    """Start a script in a shell that is never closed."""
    with wsman(endpoint) as connection:
        shell = WinRS(connection)
        shell.open()
        process = Process(shell, "powershell", [f'"{script}"'])
        process.begin_invoke()
        yield process


async def until_ended(processes):
    async def have_ended():
        return None if any(map(is_alive, processes)) else True

    await until("the endpoint's processes did not end", have_ended)


async def test_endpoint_freezes_dies_and_returns_with_its_node(lab):
    node1 = lab.endpoint("node1")
    with running(node1, "Start-Sleep 600"):
        endpoint, (pwsh,) = endpoint_processes(lab, "node1")

        await lab.fault("pause", "node1")
        assert pwsh.status() == psutil.STATUS_STOPPED
        assert_silent(node1)
        await lab.fault("unpause", "node1")
        assert hostname(node1) == "node1"

        await lab.fault("kill", "node1")
        assert not is_alive(endpoint)
        assert not is_alive(pwsh)
        assert_refuses_connections(node1)

    await lab.fault("restart", "node1")
    assert hostname(node1) == "node1"


async def test_node_restarts_only_after_its_caller_has_the_reply(lab):
    """The script outlasts the 2 s after which the node would otherwise go down."""
    node1 = lab.endpoint("node1")
    endpoint, _ = endpoint_processes(lab, "node1")
    with pywinrm(node1) as session:
        assert_shadowed(session.run_ps(POWER_COMMANDS).std_out.decode().splitlines())
        result = session.run_ps("Restart-Computer -Force; Start-Sleep 4; 'replied'")

    async def has_restarted():
        with locked(lab.logs.parent / "power-node1.lock", wait=False) as is_done:
            return is_done or None

    assert (result.status_code, result.std_out.strip()) == (0, b"replied")
    await until("node1 did not restart", has_restarted, WITHIN_S)
    assert not is_alive(endpoint)
    assert hostname(node1) == "node1"


async def test_endpoint_ends_with_its_agent(lab):
    with running(lab.endpoint("node1"), "Start-Sleep 600"):
        endpoint, shells = endpoint_processes(lab, "node1")

        await lab.fault("kill", "node1", agent_only=True)

        await until_ended([endpoint, *shells])
    await lab.fault("restart", "node1")
    assert hostname(lab.endpoint("node1")) == "node1"


async def test_no_pwsh_outlives_a_killed_endpoint(lab):
    node1 = lab.endpoint("node1")
    with running(node1, "powershell -c '1; Start-Sleep 600'") as process:
        while not process.stdout:
            process.poll_invoke()
        endpoint, shells = endpoint_processes(lab, "node1")
        assert len(shells) == 2

        endpoint.kill()

        await until_ended(shells)
    await lab.run("up")
    assert hostname(node1) == "node1"


async def check_cut(lab):
    node1 = lab.endpoint("node1")
    await lab.fault("cut", "node1", network="migration")
    with running(node1, "$input") as process:
        await lab.fault("cut", "node1")
        assert_silent(node1)

        await lab.fault("heal", "node1")
        process.send(b"still here\r\n")
        process.end_invoke()
    assert process.stdout.strip() == b"still here"
    assert hostname(node1) == "node1"


async def test_endpoint_is_cut_with_its_node(lab):
    await check_cut(lab)


@needs_rights
async def test_endpoint_is_cut_with_its_node_in_namespaces(tmp_path):
    with winrm_lab(tmp_path, topology=TOPOLOGY, fabric="netns") as lab:
        with pywinrm(lab.endpoint("node1")) as session:
            assert session.run_ps("(Get-ClusterNode).Name").std_out.strip() == b"node1"
        await check_cut(lab)


def read_endpoint(inventory):
    host, variables = inventory["all"]["hosts"]["node1"], inventory["all"]["vars"]
    return WinrmEndpoint(
        node="node1",
        host=host["ansible_host"],
        port=host["ansible_port"],
        url=f"http://{host['ansible_host']}:{host['ansible_port']}/wsman",
        user=variables["ansible_user"],
        password=variables["ansible_password"],
    )


def test_endpoints_are_added_kept_and_removed(tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    # Without a cluster, a resume has no lease to wait for.
    cli = Cli(tmp_path, TOPOLOGY.replace("memory: 1GiB", "failover_clustering: false"))
    saved = tmp_path / "inventory.yml"
    cli.env["HVLAB_PWSH"] = str(find_pwsh())
    up = ("up", str(cli.topology))
    try:
        assert "winrm" not in cli.data(*up, apart=True)
        assert "--winrm" in cli.data("inventory", code=1)["error"]["message"]

        cli.data(*up, "--winrm", apart=True)
        with saved.open("w") as file:
            subprocess.run(cli.argv("inventory"), env=cli.env, stdout=file, timeout=WITHIN_S)
        node1 = read_endpoint(yaml.safe_load(saved.read_text()))
        assert stat.S_IMODE(saved.stat().st_mode) == 0o600
        assert hostname(node1) == "node1"

        cli.data("down", "--keep")
        assert_refuses_connections(node1)
        resumed = cli.data(*up, apart=True)
        assert read_endpoint(cli.data("inventory")) == node1
        assert hostname(node1) == "node1"

        process = psutil.Process(resumed["winrm"]["endpoints"][0]["pid"])
        process.kill()
        asyncio.run(until_ended([process]))
        with socket.create_server((node1.host, node1.port)):
            assert f"port {node1.port} is in use" in cli.run(*up)[2]
        moved = read_endpoint(cli.data("inventory"))
        assert moved.port != node1.port
        assert hostname(moved) == "node1"

        assert cli.data(*up, "--no-winrm", apart=True)["nodes"] == resumed["nodes"]
        assert_refuses_connections(moved)
    finally:
        cli.data("down", "--name", "one")


def test_lab_that_cannot_have_endpoints_says_why(tmp_path):
    cli = Cli(tmp_path, f"{TOPOLOGY}winrm: true\n")
    cli.env["HVLAB_PWSH"] = str(tmp_path / "absent")

    no_pwsh = cli.data("up", str(cli.topology), code=1)
    rootless = cli.data("up", str(cli.topology), "--rootless", code=1, apart=True)
    code, _, containers = cli.call("topology", "compose", str(cli.topology))

    assert "--no-winrm" in no_pwsh["error"]["message"]
    assert "rootless lab cannot have WinRM" in rootless["error"]["message"]
    assert code == 2
    assert "no WinRM endpoints" in containers
    assert cli.home.labs() == ()
