"""The networks of guests in containers. The VM switch and the relay run in the console's container.

Workers send frames over the client network, and reach the consoles' socket through a volume. The
guests' ports are forwarded as on the loopback fabric, to addresses of that container alone.
`vm_proxy` carries the connections of other containers there.
"""

import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from agent.vm.qemu.io.console_log import LOGS_FOLDER
from lab.deploy.relay import relay_argv
from lab.deploy.shared_folder import shared_lab
from lab.net.compose.addressing import STATE, gateway
from lab.net.fabric.layout import DEFAULT_PORTS, VmNetwork
from lab.net.fabric.switch_config import FOLDER_VARIABLE, GuestNetwork, write_networks
from lab.topology.networks import addresses
from lab.topology.topology import Topology, Vm
from protocol.vm_switch import GUEST_REQUESTS

VOLUME = "vm_switch"
FOLDER = STATE / "vm-switch"
SWITCH_ENVIRONMENT = {FOLDER_VARIABLE: str(FOLDER)}


def guest_networks(topology: Topology) -> dict[str, GuestNetwork]:
    """Return the client networks, each with the first free address for the switch."""
    networks = {}
    for number, (name, network) in enumerate(topology.networks.items(), start=101):
        hosts = addresses(topology, name)
        taken = {*hosts.values(), gateway(topology, name)}
        free = next(
            (str(address) for address in network.subnet.hosts() if address not in taken), None
        )
        if free and topology.role(name) == "ClusterAndClient":
            networks[name] = GuestNetwork(
                name=name,
                subnet=f"127.1.{number}.0/24",
                address=free,
                behind=free,
                port=DEFAULT_PORTS.frames,
                workers=[str(at) for host, at in hosts.items() if host in topology.nodes],
            )
    return networks


def vm_networks(topology: Topology, networks: Iterable[GuestNetwork]) -> dict[str, VmNetwork]:
    """Return the networks on which synthetic guests serve clients, if a node has a switch."""
    if not any(node.switches for node in topology.nodes.values()):
        return {}
    return {
        network.name: VmNetwork(
            network.subnet, network.address, network.behind, DEFAULT_PORTS.vms, network.workers
        )
        for network in networks
    }


def serves_clients(vm: Vm) -> bool:
    return vm.guest == "linux" or vm.parsed_workload.name == "service"


def start_switch(topology: Topology, environ: Mapping[str, str]) -> None:
    """Run the switch and the relay until the container stops, if the compose file asks for them."""
    if FOLDER_VARIABLE not in environ:
        return
    folder = environ[FOLDER_VARIABLE]
    networks = list(guest_networks(topology).values())
    write_networks(Path(folder), networks)
    keep_running((sys.executable, "-m", "lab.net.vmswitch.io.command", "--foreground", folder))
    lab = shared_lab()
    if lab is not None:
        _link_to_lab_folder(Path(folder), lab.state_dir)
    if lab is not None and (served := vm_networks(topology, networks)):
        listeners = lab.state_dir / "relay.json"
        listeners.write_text("[]", encoding="utf-8")  # no traffic between hosts passes this relay
        program = (sys.executable, "-m", "lab.net.relay.io.command")
        keep_running(relay_argv(program, lab, listeners, served.values()))


def _link_to_lab_folder(switch_folder: Path, lab_folder: Path) -> None:
    """Workers look beside the switch's socket, but can write only to the lab's folder."""
    (lab_folder / LOGS_FOLDER).mkdir(mode=0o700, exist_ok=True)
    for name in (LOGS_FOLDER, GUEST_REQUESTS):
        if not (link := switch_folder / name).is_symlink():
            link.symlink_to(lab_folder / name)


def keep_running(argv: Sequence[str]) -> None:
    """Run a program in the background, again whenever it exits. It logs to standard error."""
    loop = 'while :; do "$@"; sleep 1; done &'
    subprocess.run(["/bin/sh", "-c", loop, "sh", *argv], stdout=subprocess.DEVNULL, check=True)
