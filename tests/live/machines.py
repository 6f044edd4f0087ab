"""Machines made of namespaces. Each has its own network, processes, name, home and uptime.

One of them, the workstation, has the switches and reaches the others with `ssh` and `scp`, which
are small scripts here. Nothing is added to the network of the machine that runs the test.
"""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from ipaddress import ip_interface
from pathlib import Path

import psutil
from pyroute2 import IPRoute

from lab.process.namespaces import run_in_namespace
from protocol.io.packages import child_environment
from tests.support.environment import without_settings
from tests.support.unprivileged import NOBODY, unprivileged

WITHIN_S = 120.0
LINK_RATE = "100mbit"
# The machine lasts until its standard input closes, so it cannot outlive the test.
BOOT = """
set -e
if [ -n "$2" ]; then mount -t tmpfs hidden "$2"; mkdir -p "$HOME"; fi
mount -t tmpfs -o "mode=700,uid=$1" home "$HOME"
mount -t tmpfs shm /dev/shm
echo up
read line
"""
SSH = """#!/bin/sh
enter=$(cat "$(dirname "$0")/$1.enter") && shift
exec $enter env -u HVLAB_API -u HVLAB_TOKEN -u HVLAB_CA_FILE sh -c "cd; $*"
"""
SCP = """#!/bin/bash
set -o pipefail
[ "$1" = -r ] && tar -C "$(dirname "$2")" -c "$(basename "$2")" | ssh "${3%:}" tar -x
"""


class Machines:
    def __init__(self, folder: Path, stack: contextlib.ExitStack):
        self._folder, self._stack, self._pids = folder, stack, {}
        for name in ("home", "bin"):
            (folder / name).mkdir()
        for name, script in (("ssh", SSH), ("scp", SCP)):
            (folder / "bin" / name).write_text(script)
            (folder / "bin" / name).chmod(0o755)
        kept = without_settings()
        path = [str(folder / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]
        self._env = child_environment(kept) | {
            "HOME": str(folder / "home"),
            "TMPDIR": str(folder / "home"),
            "PATH": os.pathsep.join(path),
        }
        self._workstation = self._boot("--net", "--mount").pid

    def add_network(self, number: int, workstation_address: str) -> None:
        def work(route):
            route.link("add", ifname=f"switch{number}", kind="bridge")
            _configure(route, f"switch{number}", workstation_address)

        _in_network(self._workstation, work)

    def add_host(
        self, name: str, addresses: list[str], uptime_offset_s: int, *, shares_files=False
    ) -> None:
        """`addresses` has one address with its prefix length for each network.

        Commands run as an ordinary user with a /tmp of its own, unless the host `shares_files`.
        """
        offset = str(uptime_offset_s)
        unshare = self._boot(
            *("--net", "--mount-proc", "--pid", "--uts", "--ipc", "--fork", "--kill-child"),
            *("--time", "--boottime", offset, "--monotonic", offset),
            uid=0 if shares_files else NOBODY,
            hidden="" if shares_files else self._folder_to_hide(),
        )
        (init,) = psutil.Process(unshare.pid).children()
        self._pids[name] = init.pid
        enter = ["nsenter", "-t", str(init.pid), "-n", "-m", "-p", "-u", "-i", "-T"]
        subprocess.run([*enter, "hostname", name], check=True)
        if not shares_files:
            enter += unprivileged(self._folder / "home")
        (self._folder / "bin" / f"{name}.enter").write_text(" ".join(enter))

        def plug_in(route):
            for number in range(len(addresses)):
                peer = {"ifname": f"eth{number}", "net_ns_pid": init.pid}
                route.link("add", ifname=f"{name}{number}", kind="veth", peer=peer)
                port, switch = _index(route, f"{name}{number}"), _index(route, f"switch{number}")
                route.link("set", index=port, master=switch, state="up")

        def configure(route):
            for number, address in enumerate(addresses):
                _configure(route, f"eth{number}", address)
                nic = _index(route, f"eth{number}")
                route.tc("add", "tbf", nic, 0x10000, rate=LINK_RATE, burst=32_768, latency="20ms")

        _in_network(self._workstation, plug_in)
        _in_network(init.pid, configure)

    def run(self, script: str, check=True) -> str:
        """Run a bash script in the workstation's home folder, and return its output."""
        argv = ["nsenter", "-t", str(self._workstation), "-n", "-m", "bash", "-eo", "pipefail"]
        with subprocess.Popen(
            [*argv, "-c", f"cd\n{script}"],
            env=self._env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as bash:
            try:
                output, _ = bash.communicate(timeout=WITHIN_S)
            except subprocess.TimeoutExpired:
                os.killpg(bash.pid, signal.SIGKILL)
                raise
        assert not (check and bash.returncode), f"{script}\n{output}"
        return output

    def in_workstation(self, work):
        """Call `work` on the workstation's network."""
        return run_in_namespace(f"/proc/{self._workstation}/ns/net", work)

    def processes(self, host: str) -> list[psutil.Process]:
        return psutil.Process(self._pids[host]).children(recursive=True)

    def switch_off(self, host: str) -> None:
        """Disconnect a host and kill its processes, so that no peer sees a connection close."""
        self.set_cables(host, "down")
        for process in self.processes(host):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()

    def set_cables(self, host: str, state: str) -> None:
        def work(route):
            for link in list(route.get_links()):
                if link.get("ifname")[:-1] == host:
                    route.link("set", index=link["index"], state=state)

        _in_network(self._workstation, work)

    def change_address(self, host: str, number: int, action: str, address: str) -> None:
        """`action` is "del", as systemd-networkd does when the carrier goes, or "add"."""

        def work(route):
            route.addr(action, index=_index(route, f"eth{number}"), address=address, prefixlen=24)

        _in_network(self._pids[host], work)

    def set_network_cut(self, number: int, is_cut: bool) -> None:
        """Separate the hosts on one network. The workstation still reaches each of them."""

        def work(route):
            for host in self._pids:
                route.brport("set", index=_index(route, f"{host}{number}"), isolated=int(is_cut))

        _in_network(self._workstation, work)

    def _folder_to_hide(self) -> str:
        needs_tmp = any(
            Path(path).is_relative_to("/tmp") for path in (__file__, sys.base_prefix, sys.prefix)
        )
        return str(self._folder) if needs_tmp else "/tmp"

    def _boot(self, *options: str, uid=0, hidden="") -> subprocess.Popen:
        process = subprocess.Popen(
            ["unshare", *options, "bash", "-c", BOOT, "boot", str(uid), hidden],
            env=self._env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._stack.enter_context(process)
        assert process.stdout.readline() == "up\n"
        return process


def _in_network(pid: int, work) -> None:
    def with_route():
        with IPRoute() as route:
            route.link("set", index=_index(route, "lo"), state="up")
            work(route)

    run_in_namespace(f"/proc/{pid}/ns/net", with_route)


def _index(route, name: str) -> int:
    return route.link_lookup(ifname=name)[0]


def _configure(route, name: str, address: str) -> None:
    interface, index = ip_interface(address), _index(route, name)
    route.addr("add", index=index, address=str(interface.ip), prefixlen=interface.network.prefixlen)
    route.link("set", index=index, state="up")


@contextlib.contextmanager
def running_machines(folder: Path) -> Iterator[Machines]:
    with contextlib.ExitStack() as stack:
        yield Machines(folder, stack)
