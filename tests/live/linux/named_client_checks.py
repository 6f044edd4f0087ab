"""The tests that `test_named_clients.py` runs as a user's project."""

import asyncio
import os
import signal
import subprocess
import sys

import psutil
import pytest
import pytest_asyncio

from hvlab import CommandFailed, CommandTimedOut, Inconclusive, Lab, Refused

TOPOLOGY = """\
name: clients
timing: {delay: 1s, threshold: 60}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: , node2: }
"""
SECONDS = str(10**6 + os.getpid())
"""It tells the programs of this run from those of another."""

DAEMON = f"setsid sleep {SECONDS} >/dev/null 2>&1 &"
TIMED_OUT = 28
"""An exit code of curl."""

SILENT_PEER = """\
import socket, sys
sock = socket.create_connection(("db1", 6379))
sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 1000)
print(flush=True)
sys.stdin.readline()
sock.sendall(b"PING\\r\\n")
try:
    sock.recv(9)
except OSError as error:
    print(type(error).__name__)
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab(topology=TOPOLOGY, fabric=os.environ["FABRIC"]) as lab:
        with pytest.raises(Refused, match="no Linux VM"):
            await lab.add_client("early")
        for vm in ("db1", "db2"):
            await lab.create_vm(vm, "128MiB", guest="linux", node="node1")
        for vm in ("db1", "db2"):
            await lab.wait_for_port(vm, 6379)
            await lab.wait_for_port(vm, 80)
        yield lab


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lasting(lab):
    return await lab.add_client("lasting")


def hvlab_client(lab, *words):
    return [sys.executable, "-m", "hvlab", "client", "--name", lab.name, *words]


def run(command):
    return subprocess.run(command, capture_output=True, text=True, check=False)


def start(command):
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)


def daemons():
    commands = (process.info["cmdline"] for process in psutil.process_iter(["cmdline"]))
    return [command for command in commands if command == ["sleep", SECONDS]]


async def reaches(client, vm, within_s=30):
    fetched = await client.run(f"curl -s --max-time {within_s} http://{vm}/", check=False)
    return fetched.stdout.strip() == vm


async def test_program_has_files_and_names(lab, lasting, tmp_path, monkeypatch):
    app = await lab.add_client("app")
    monkeypatch.chdir(tmp_path)
    (tmp_path / "given.txt").write_text("PING\n")

    done = await app.run(["sh", "-c", "cat given.txt - | redis-cli -h db1"], input="CLIENT INFO\n")

    assert done.stdout.startswith("PONG\n")
    assert f" addr={app.address}:" in done.stdout
    assert app.address != lasting.address
    assert app.address in (await lab.ssh("db1", "ping -c 1 app")).stdout
    await app.run(["sh", "-c", DAEMON])
    await lab.expect(lambda _: daemons())


async def test_client_has_ended_with_its_test_unless_a_fixture_has_it(lab, lasting):
    assert daemons() == []
    assert await reaches(lasting, "db1")
    with pytest.raises(Refused, match="running client 'app'"):
        await lab.fault("isolate", "app")


async def test_address_resolves_back_to_its_name(lab, lasting):
    address = (await lasting.run("getent hosts db1")).stdout.split()[0]

    assert (await lasting.run(["getent", "hosts", address])).stdout.split() == [address, "db1"]
    assert "name = lasting" in (await lab.ssh("db1", f"nslookup {lasting.address}")).stdout


async def test_host_name_is_the_name_of_the_client(lasting):
    own_address = "import socket; print(socket.gethostbyname(socket.gethostname()))"

    assert (await lasting.run("uname -n")).stdout == "lasting\n"
    assert (
        await lasting.run([sys.executable, "-c", own_address])
    ).stdout.strip() == lasting.address


async def test_fault_of_a_host_or_a_guest_is_refused_for_a_client(lab, lasting):
    for kind, options in (("kill", {}), ("shift-clock", {"offset": "1h"}), ("starve-cpu", {})):
        with pytest.raises(Refused, match=r"lasting is a named client.*fault isolate lasting"):
            await lab.fault(kind, lasting.name, **options)


async def test_program_that_is_stopped_keeps_its_output_while_the_loop_runs(lab, lasting, tmp_path):
    """The program ends only once the test's event loop has seen it get SIGTERM."""
    asked = tmp_path / "asked"
    answered = tmp_path / "answered"
    on_stop = f"touch {asked}; until [ -e {answered} ]; do sleep 0.05; done; echo ended; exit"
    script = f"trap '{on_stop}' TERM; echo acknowledged; sleep 600 & wait"
    running = asyncio.create_task(lasting.run(["sh", "-c", script], within_s=3))
    await lab.expect(lambda _: asked.exists())
    answered.touch()

    with pytest.raises(CommandTimedOut, match=r"(?s)client lasting.*acknowledged") as stopped:
        await running

    assert stopped.value.result.stdout == "acknowledged\nended\n"


async def test_client_has_no_route_out_of_the_lab(lasting):
    connect = "import socket; socket.socket(type=socket.SOCK_DGRAM).connect(('192.0.2.1', 9))"

    with pytest.raises(CommandFailed, match="Network is unreachable"):
        await lasting.run([sys.executable, "-c", connect])


async def test_each_client_reaches_its_side_of_a_partition(lab):
    left = await lab.add_client("left")
    right = await lab.add_client("right")

    async with await lab.fault("partition", "db1,left db2,right"):
        assert await reaches(left, "db1")
        assert await reaches(right, "db2")
        across = await left.run("curl -s --max-time 4 http://db2/", check=False)
        assert across.exit_code == TIMED_OUT  # also beyond the 3 s that Linux gives to ARP
        assert not await reaches(right, "db1", within_s=1)

    assert await reaches(left, "db2")


async def test_delay_applies_to_one_client(lab, lasting):
    async with await lab.fault("delay", "lasting", delay="200ms"):
        timed = await lasting.run("curl -s -o /dev/null -w %{time_connect} http://db1/")

    assert float(timed.stdout) >= 0.4


async def test_timeout_of_tcp_fires_under_isolate(lab, lasting):
    with start(lasting.command([sys.executable, "-c", SILENT_PEER])) as program:
        program.stdout.readline()
        async with await lab.fault("isolate", "db1"):
            printed, _ = program.communicate(b"\n", timeout=60)

    assert printed == b"TimeoutError\n"


async def test_fault_has_hit_although_its_client_has_ended(lab):
    async with await lab.add_client("app") as app:
        await lab.fault("isolate", "app")
        assert not await reaches(app, "db1", within_s=1)

    listed = await lab.run("fault", "list")
    assert listed["faults"] == []
    assert listed["missed"] == []
    with pytest.raises(Refused, match="has ended"):
        await app.run("true")


async def test_connection_outlasts_a_migration(lab, lasting):
    with start(lasting.command("redis-cli -h db2")) as program:
        program.stdin.write(b"CLIENT SETNAME before\n")
        program.stdout.readline()
        await lab.migrate("db2", to="node2")
        printed, _ = program.communicate(b"CLIENT GETNAME\n", timeout=60)

    assert printed == b"before\n"


async def test_program_is_stopped_at_its_limit(lasting):
    with pytest.raises(Inconclusive, match="stopped after"):
        await lasting.run(["sleep", SECONDS], within_s=0.2)

    assert daemons() == []


@pytest.mark.parametrize(
    ("name", "problem"),
    [("lasting", "runs already"), ("DB1", "a VM"), ("node1", "a host"), ("a b", "invalid")],
)
async def test_wrong_name_is_refused(lab, lasting, name, problem):
    with pytest.raises(Refused, match=problem):
        await lab.add_client(name)


async def test_missing_program_is_refused(lasting):
    with pytest.raises(Refused, match="install it"):
        await lasting.run("no-such-program")


async def test_command_passes_on_output_and_exit_code(lab):
    script = f"{DAEMON} redis-cli -h {{}} ping; exit 7"

    done = run(hvlab_client(lab, "db1", "--as", "app", "--", "sh", "-c", script))

    assert done.stdout == "PONG\n"
    assert done.returncode == 7
    assert daemons() == []


async def test_unknown_client_is_refused(lab):
    done = run(hvlab_client(lab, "nobody", "--", "true"))

    assert "--as NAME" in done.stderr
    assert done.returncode == 1


@pytest.mark.parametrize(
    ("number", "with_holder"),
    [(signal.SIGINT, False), (signal.SIGKILL, False), (signal.SIGKILL, True)],
)
async def test_stopped_command_leaves_no_process_and_no_fault(lab, number, with_holder):
    script = f"{DAEMON} echo; exec sleep {SECONDS}"
    with start(hvlab_client(lab, "db1", "--as", "app", "--", "sh", "-c", script)) as command:
        command.stdout.readline()
        await lab.fault("isolate", "app")
        joined = run(hvlab_client(lab, "app", "--", "curl", "-s", "--max-time", "0.5", "db1"))
        assert joined.returncode == TIMED_OUT

        for child in psutil.Process(command.pid).children() if with_holder else ():
            child.send_signal(number)
        command.send_signal(number)

    async def is_gone(_):
        return not daemons() and not await lab.faults()

    await lab.expect(is_gone)


@pytest.mark.skipif(os.environ["FABRIC"] != "loopback", reason="root needs no user namespace")
async def test_denied_namespace_names_the_remedy(lab):
    deny = (
        'echo 0 >/proc/sys/user/max_user_namespaces && exec setpriv --bounding-set=-sys_admin "$@"'
    )
    command = hvlab_client(lab, "db1", "--as", "app", "--", "true")

    done = run(["unshare", "--map-root-user", "sh", "-c", deny, "sh", *command])

    assert "apparmor_restrict_unprivileged_userns" in done.stderr
    assert done.returncode == 1
