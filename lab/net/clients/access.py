"""Finds a VM's address and the network namespace from which clients can reach it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from typing import Any

from cli.io.client import Client as Api
from lab.common.errors import LabError
from lab.process.home import LabRecord
from protocol.guest_ports import by_guest_port, client_port

Data = dict[str, Any]


@dataclass(frozen=True, slots=True)
class VmAccess:
    """How to reach a VM. `host` is the clients' network namespace; empty means the current one."""

    address: str
    host: str
    is_proxied: bool
    is_linux: bool
    listed_ports: Mapping[int, int]

    def port(self, guest_port: int) -> int:
        """Return the port at which clients reach a port of the guest."""
        usual = client_port(guest_port) if self.is_proxied else guest_port
        return self.listed_ports.get(guest_port, usual)


async def find_access(record: LabRecord, url: str, vm: str, cluster: str = "") -> VmAccess:
    """Return how to reach `vm`. Raises LabError if it serves no clients."""
    api = Api(url, timeout_s=10.0).for_cluster(cluster)
    row = await api.vm(vm)
    address = str(row["address"])
    if not address:
        raise LabError(f"VM {vm!r} does not serve clients: create a VM with --workload service")
    host = "" if row["proxied"] else _client_namespace(record, await api.get("/networks"), address)
    ports = by_guest_port(row.get("ports", {}))
    return VmAccess(address, host, row["proxied"], row.get("guest") == "linux", ports)


def _client_namespace(record: LabRecord, networks: list[Data], address: str) -> str:
    """Return the namespace of a coordinator on the VM's network.

    A node cannot reach its own VMs.
    """
    vm_networks = {
        network["name"]
        for network in networks
        if ip_address(address) in ip_network(network["subnet"])
    }
    for coordinator in record.coordinators:
        if vm_networks & set(coordinator.addresses):
            return coordinator.namespace
    raise LabError(f"clients connect from a coordinator, but none is on the network of {address}")


def with_address(argv: Sequence[str], address: str) -> list[str]:
    """Return a client program's arguments, with a VM's address in place of each `{}`."""
    return [argument.replace("{}", address) for argument in argv]
