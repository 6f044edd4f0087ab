"""Makes this process the holder of a client, which has its namespaces and carries its frames.

The client lasts for as long as its holder. Programs enter the holder's namespaces, and those that
are left at the end are killed: by the holder, or by the VM switch if the holder was killed. If both
were killed, the lab's stop does it.
"""

import contextlib
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from enum import Enum, auto
from ipaddress import IPv4Network
from pathlib import Path

from lab.common.errors import LabError
from lab.net.fabric.client_registry import RunningClient, namespace_mark, register
from lab.net.fabric.switch_config import NAME, read_networks, switch_folder
from lab.net.named_clients import switch_link
from lab.net.named_clients.adapter import Adapter
from lab.net.named_clients.plan import ClientRequest, address_pool, check_name, find_network
from lab.process.home import LabRecord
from lab.process.namespaces import emptied_afterwards
from protocol.advice import advise
from protocol.client.named_clients import ClientEntry
from protocol.io import private_network
from protocol.vm_switch import CLIENT_NAME_SERVER, ClientOf

WIRE = "lab0-wire"
SWITCH_START_TIMEOUT_S = 30.0
POLL_INTERVAL_S = 0.01
RESERVED_NAMES = (
    *("coordinator", "san", "localhost"),
    *("source", "target", "owner", "leader", "minority", "random"),
)


class NoSwitch(LabError):
    """The VM switch does not run, or has closed the client's link."""


class Place(Enum):
    """The network namespace that gets the client's adapter."""

    NEW_NAMESPACE = auto()
    CONTAINER = auto()
    """That of this process, which Docker has made for the client."""

    BESIDE_LAB = auto()
    """That of this process, which it shares with a test and the test's lab."""


def hold_client(
    lab: LabRecord,
    request: ClientRequest,
    place: Place,
    *,
    on_ready: Callable[[RunningClient], None],
    lifeline: int,
) -> None:
    """Hold a client until the descriptor `lifeline` becomes readable. Raises LabError."""
    hosts = [program.name for program in lab.programs]
    check_name(request.name, {"a host": hosts, "a role or a host": RESERVED_NAMES})
    network = find_network(request, read_networks(switch_folder(lab.state_dir)))
    machines = (*lab.nodes, *lab.coordinators, *lab.sans)
    of_hosts = [address for machine in machines for address in machine.addresses.values()]
    pool = address_pool(network, {*of_hosts, *request.vm_addresses})
    is_beside_lab = place is Place.BESIDE_LAB
    with contextlib.ExitStack() as held:
        sock = held.enter_context(_reach_switch(lab))
        entry = _enter_namespaces(request.name) if place is Place.NEW_NAMESPACE else ClientEntry()
        client = held.enter_context(register(lab.state_dir, request.name, pool, entry))
        if place is Place.NEW_NAMESPACE:
            held.enter_context(emptied_afterwards(os.getpid()))
            with _explained("replace the resolver's files", "they must exist, as must $TMPDIR"):
                private_network.use_name_server(CLIENT_NAME_SERVER, client.address)
        with _explained("create the client's adapter", "it needs a kernel with the module veth"):
            if place is Place.NEW_NAMESPACE:
                _allow_ping()
            subnet = IPv4Network(network.subnet)
            is_own = place is Place.NEW_NAMESPACE
            wire_name = namespace_mark(lab.state_dir) if is_own else WIRE
            adapter = Adapter(client.address, subnet, wire_name, is_beside_lab=is_beside_lab)
        held.callback(adapter.frames.close if place is Place.NEW_NAMESPACE else adapter.close)
        link = switch_link.SwitchLink(sock, adapter, is_beside_lab=is_beside_lab)
        try:
            link.attach(client, ClientOf(network.name, place is Place.NEW_NAMESPACE))
            on_ready(client)
            link.carry_frames(lifeline)
        except (ConnectionError, TimeoutError):
            raise NoSwitch(
                f"client {client.name} has lost its link to the VM switch: if the lab still runs, "
                f"see {advise('logs', NAME)}"
            ) from None


def _reach_switch(lab: LabRecord) -> socket.socket:
    """Connect to the VM switch. On the loopback fabric, start it if no guest has done so."""
    folder = switch_folder(lab.state_dir)
    with contextlib.suppress(FileNotFoundError, ConnectionError):
        return switch_link.connect(folder)
    if lab.fabric != "loopback":
        raise NoSwitch("the VM switch does not run yet: start a Linux VM first")
    start = (sys.executable, "-m", "lab.net.vmswitch.io.command", str(folder))
    subprocess.run(start, stdin=subprocess.DEVNULL, check=False)
    deadline = time.monotonic() + SWITCH_START_TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(FileNotFoundError, ConnectionError):
            return switch_link.connect(folder)
        time.sleep(POLL_INTERVAL_S)
    raise NoSwitch(f"the VM switch has not started: see {advise('logs', NAME)}")


def _enter_namespaces(host_name: str) -> ClientEntry:
    try:
        private_network.enter_namespaces(private_network.CLONE_NEWNS | private_network.CLONE_NEWUTS)
        socket.sethostname(host_name)
    except OSError as error:
        raise LabError(
            f"cannot create the namespaces of a named client ({error.strerror}): "
            f"{private_network.REMEDY}. A client without a name needs none"
        ) from error
    return ClientEntry(pid=os.getpid())


def _allow_ping() -> None:
    group = os.getegid()
    Path("/proc/sys/net/ipv4/ping_group_range").write_text(f"{group} {group}", encoding="ascii")


@contextlib.contextmanager
def _explained(step: str, remedy: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        place = f"{error.filename}: " if error.filename else ""
        raise LabError(f"cannot {step} ({place}{error.strerror}): {remedy}") from error
