"""The ways into a Linux guest, and its network. One guest is booted on each fabric."""

import asyncio
import contextlib
import os
import pty
import select
import socket
import stat
import struct
import subprocess
import termios
import time

import pytest
import rich.console
from playwright.sync_api import expect

from cli.io.client import Client
from lab.commands.demo.driver import DemoDriver
from lab.commands.demo.linux import LinuxDemo
from lab.commands.demo.report import Report
from lab.net.fabric.switch_config import running_switch
from lab.process.namespaces import run_in_namespace
from lab.process.procfs import descendants, is_running
from tests.console.driver import ConsoleLab, chromium, open_console
from tests.live.cli import ROOT, WITHIN_S
from tests.live.wires import needs_rights
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.other_user import ask, needs_other_user, other_users_socket

pytestmark = [needs_linux_guest, needs_program("ssh", "openssh-client"), pytest.mark.slow]

TOPOLOGY = """\
name: guests
timing: {delay: 1s, threshold: 30}
networks:
  cluster: {subnet: 10.0.2.0/24}
  lan: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 1GiB}
  node2: {memory: 1GiB}
"""
UP = {"loopback": ("--relay", "--console"), "netns": ("--fabric", "netns")}
NETNS = pytest.param("netns", marks=needs_rights)


class GuestLab(ConsoleLab):
    """A lab with the Linux VM web01."""

    @property
    def record(self):
        return self.home.lab("guests")

    @property
    def vm(self):
        return self.data("vm", "show", "web01")

    def ssh(self, *command):
        return self.run("vm", "ssh", "web01", "--", *command)

    def migrate(self):
        """Move web01 to the other node, and return that."""
        self.data("migrate", "web01", apart=True)
        return self.vm["node"]

    def in_client_namespace(self, work):
        return run_in_namespace(self.record.coordinators[0].namespace, work)

    def connect(self, service):
        host, _, port = self.vm["ports"][service].rpartition(":")
        return self.in_client_namespace(lambda: socket.create_connection((host, port), WITHIN_S))

    @contextlib.contextmanager
    def session(self, *args):
        """Run a command on a pseudo-terminal."""
        ours, theirs = pty.openpty()
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
        with subprocess.Popen(self.argv(*args), cwd=ROOT, env=self.env, **streams) as process:
            try:
                yield Session(process, ours)
            finally:
                process.kill()
                os.close(ours)
                os.close(theirs)


class Session:
    def __init__(self, process, terminal):
        self.process, self.terminal, self._seen = process, terminal, b""

    def type(self, text):
        os.write(self.terminal, text.encode())

    def expect(self, text):
        deadline = time.monotonic() + WITHIN_S
        while text.encode() not in self._seen:
            left_s = max(0, deadline - time.monotonic())
            assert select.select([self.terminal], [], [], left_s)[0], (text, self._seen)
            self._seen += os.read(self.terminal, 65536)
        self._seen = self._seen.partition(text.encode())[2]


@contextlib.contextmanager
def guest_lab(folder, fabric):
    """Start a lab. Afterwards, check that neither the switch nor a gateway has outlived it."""
    lab = GuestLab(folder, TOPOLOGY)
    try:
        lab.url = lab.data("up", str(lab.topology), *UP[fabric], apart=True)["console"]
        assert running_switch(lab.record.state_dir) is None
        lab.data("vm", "create", "web01", "--guest", "linux", "--memory", "128MiB", apart=True)
        code, out, err = lab.run("vm", "ssh", "web01", "--timeout", "110", "--", "hostname")
        assert (code, out) == (0, "web01\n"), err
        yield lab
        switch = running_switch(lab.record.state_dir)
        gateways = descendants(switch)
        assert len(gateways) == (fabric == "loopback")
        for log in ("vm-switch", "console")[: 1 + bool(lab.url)]:
            assert "Traceback" not in lab.record.log_path(log).read_text()
    finally:
        lab.data("down", "--all", "--yes", apart=True)
    assert not any(map(is_running, (switch, *gateways)))


@pytest.fixture(scope="module")
def loopback(tmp_path_factory):
    with guest_lab(tmp_path_factory.mktemp("loopback"), "loopback") as lab:
        yield lab


@pytest.fixture(scope="module")
def netns(tmp_path_factory):
    with guest_lab(tmp_path_factory.mktemp("netns"), "netns") as lab:
        yield lab


@pytest.fixture
def either(request):
    return request.getfixturevalue(request.param)


on_both_fabrics = pytest.mark.parametrize("either", ["loopback", NETNS], indirect=True)


def increment(redis, key):
    redis.sendall(f"INCR {key}\r\n".encode())
    return int(redis.recv(100)[1:])


def test_ssh_passes_arguments_and_exit_code(loopback):
    code, out, _ = loopback.ssh("sh", "-c", 'printf "[%s]" "$@"; exit 7', "-", "a b", "$HOME;'")
    assert (code, out) == (7, "[a b][$HOME;']")
    assert stat.S_IMODE((loopback.record.state_dir / "ssh-key").stat().st_mode) == 0o600


def test_vm_show_lists_forwarded_ports_on_loopback(loopback):
    ports, (_, shown, _) = loopback.vm["ports"], loopback.call("vm", "show", "web01")
    assert all(port.startswith("127.") and port in shown for port in ports.values())
    with loopback.connect("http") as http, http.makefile("rb") as answer:
        http.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert answer.read().endswith(b"\r\n\r\nweb01\n")


@needs_other_user
def test_other_user_exchanges_no_data_with_forwarded_ports(loopback):
    addresses = {name: at.split(":") for name, at in loopback.vm["ports"].items()}
    addresses = {name: (host, int(port)) for name, (host, port) in addresses.items()}
    with loopback.connect("redis") as redis:
        assert increment(redis, "private") == 1
        for address in addresses.values():
            assert ask(other_users_socket(), address, b"INCR private\r\n\r\n") == b""
        for linger in (0, 1):  # a client that does not wait: it closes, or resets
            with other_users_socket() as hasty, contextlib.suppress(ConnectionError):
                hasty.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
                hasty.connect(addresses["redis"])
                hasty.sendall(b"INCR private\r\n")
        assert ask(socket.socket(), addresses["redis"], b"INCR private\r\n") == b":2\r\n"
        assert increment(redis, "private") == 3


@pytest.mark.parametrize("command", ["ssh", "console"])
def test_ssh_or_console_to_a_non_linux_or_stopped_vm_is_refused_with_a_remedy(loopback, command):
    loopback.data("vm", "create", f"plain-{command}", "--memory", "16MiB", "--off")
    code, _, err = loopback.call("vm", command, f"plain-{command}")
    assert code == 1
    assert "--guest linux" in err
    off = f"off-{command}"
    loopback.data("vm", "create", off, "--guest", "linux", "--memory", "128MiB", "--off")
    code, _, err = loopback.call("vm", command, off)
    assert code == 1
    assert f"hvlab vm start {off}" in err


@on_both_fabrics
def test_ssh_console_and_tcp_survive_a_migration(either):
    with (
        either.session("vm", "ssh", "web01") as ssh,
        either.session("vm", "console", "web01") as console,
        either.connect("redis") as redis,
    ):
        console.expect("Connected to web01")
        ssh.expect("# ")
        for session in (ssh, console):
            session.type("kept=21; echo set$((kept+1))\r")
            session.expect("set22")
        assert increment(redis, "moved") == 1
        address, node = either.vm["address"], either.migrate()
        assert (increment(redis, "moved"), either.vm["address"]) == (2, address)
        console.expect(f"now runs on {node}")
        for session in (ssh, console):
            session.type("echo got$((kept*2))\r")
            session.expect("got42")
        ssh.type("exit 3\r")
        console.type("\x1d")
        assert (ssh.process.wait(WITHIN_S), console.process.wait(WITHIN_S)) == (3, 0)
        assert termios.tcgetattr(console.terminal)[3] & termios.ECHO


@on_both_fabrics
def test_cut_stops_frames_but_not_the_console(either):
    fault = (either.vm["node"], "--network", "lan")
    with either.connect("redis") as redis, either.session("vm", "console", "web01") as console:
        console.expect("Connected to web01")
        assert increment(redis, "cut") == 1
        either.data("fault", "cut", *fault, apart=True)
        try:
            redis.sendall(b"INCR cut\r\n")
            console.type("echo value$(redis-cli get cut).\r")
            console.expect("value1.")
        finally:
            either.data("fault", "heal", *fault, apart=True)
        assert redis.recv(100) == b":2\r\n"


@on_both_fabrics
def test_guest_cannot_reach_a_listener_outside_its_network(either):
    """Each listener would be reached if the gateway, or the switch on netns, let the guest out."""
    host = either.record.coordinators[0].addresses
    if either.record.fabric == "loopback":
        bound, aimed_at, router = "127.0.0.1", "10.127.0.1", "10.127.0.1"
    else:
        bound, aimed_at, router = host["cluster"], host["cluster"], host["lan"]
    with either.in_client_namespace(lambda: socket.create_server((bound, 0))) as listener:
        connect = f"nc -w 1 {aimed_at} {listener.getsockname()[1]} </dev/null"
        _, out, err = either.ssh(
            f"ip route replace default via {router} && {{ {connect}; echo $?; }}"
        )
        assert out == "1\n", err
        assert select.select([listener], [], [], 0)[0] == []


@needs_program("chromium", "chromium")
def test_web_terminal_follows_the_vm(loopback):
    with chromium() as browser, open_console(browser, loopback.url) as ui:
        ui.select("Services and applications", "web01")
        ui.action("Connect")
        terminal = ui.centre.get_by_role("region", name="Terminal")
        expect(terminal).to_contain_text(f"Running on {loopback.vm['node']}")
        ui.page.keyboard.type("web=21; echo set$((web+2))\n")
        expect(terminal).to_contain_text("set23")
        expect(terminal).to_contain_text(f"Running on {loopback.migrate()}")
        ui.page.keyboard.type("echo '<b>'$((web*3))\n")
        expect(terminal).to_contain_text("<b>63")

        expect(ui.migrations).to_be_empty()  # the terminal grows when this notice expires
        ui.page.set_viewport_size({"width": 1700, "height": 1000})
        rows = terminal.locator(".xterm-rows > div")
        expect(rows.nth(36)).to_be_attached()
        terminal.get_by_role("button", name="Send size to the guest").click()
        expect(terminal).to_contain_text("stty rows")
        terminal.get_by_role("textbox").press_sequentially("stty size | tr ' ' x\n")
        expect(terminal).to_contain_text(f"{rows.count()}x1")


def test_demo_steps_pass(loopback):
    async def run_steps():
        report = Report(rich.console.Console(), silent=True)
        driver = DemoDriver(loopback.record, Client(loopback.record.api), report)
        move = LinuxDemo.migrate if (await driver.vm("web01"))["node"] == "node1" else None
        async with contextlib.aclosing(LinuxDemo(driver)) as demo:
            return [
                (await step(demo))[0] for step in (LinuxDemo.log_in, move or LinuxDemo.migrate_back)
            ]

    assert [check for check in asyncio.run(run_steps()) if not check.ok] == []
