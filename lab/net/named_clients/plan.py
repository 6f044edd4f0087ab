"""Decides whether a client may have its name, on which network it is, and with which addresses."""

import itertools
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from lab.common.errors import LabError
from lab.net.fabric.switch_config import GuestNetwork
from protocol.api.vms import Vm
from protocol.naming import name_key
from protocol.vm_switch import host_label

CLIENTS_MAX = 64
LOOPBACK_POOL = IPv4Network("10.127.1.0/24")
"""The guests of the loopback fabric have it on their link, and no VM has an address in it."""

_HOST_NAME = re.compile(r"[A-Za-z]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?")


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientRequest:
    """What the API knows about a new client's place."""

    name: str
    beside: str
    """The address of a VM on its network, or else the name of that network."""

    vm_addresses: Sequence[str] = ()


def request_beside_vm(name: str, vms: Sequence[Vm], vm: Vm | None = None) -> ClientRequest:
    """Return the request for a client on the network of `vm`, or of the first Linux VM."""
    check_name(name, {"a VM": [label for row in vms for label in _labels(row["name"])]})
    on_switch = [row for row in ([vm] if vm else vms) if row["guest"] == "linux" and row["address"]]
    if not on_switch:
        problem = f"{vm['name']} is not a Linux VM" if vm else "the lab has no Linux VM"
        raise LabError(
            f"{problem} on a client network, and a named client reaches only those: create one "
            "with --guest linux"
        )
    addresses = [row["address"] for row in vms if row["address"]]
    return ClientRequest(name=name, beside=on_switch[0]["address"], vm_addresses=addresses)


def _labels(vm: str) -> tuple[str, str]:
    return vm, host_label(vm)


def check_name(name: str, names_by_kind: Mapping[str, Iterable[str]]) -> None:
    """Raise LabError unless faults and name lookups can tell the client from everything else."""
    if not _HOST_NAME.fullmatch(name):
        raise LabError(
            f"invalid client name {name!r}: expected up to 63 letters, digits and hyphens, "
            "starting with a letter"
        )
    for kind, names in names_by_kind.items():
        if name_key(name) in map(name_key, names):
            raise LabError(f"{name} is the name of {kind}: give the client another name")


def find_network(request: ClientRequest, networks: Iterable[GuestNetwork]) -> GuestNetwork:
    for network in networks:
        if network.name == request.beside:
            return network
        if request.vm_addresses and IPv4Address(request.beside) in IPv4Network(network.subnet):
            return network
    raise LabError(
        f"the VM switch does not serve {request.beside}: connect a coordinator to that network"
    )


def address_pool(network: GuestNetwork, taken: Collection[str]) -> list[str]:
    """Return the addresses that clients may have, in the order in which they get them.

    Hosts are numbered from the bottom of a subnet and VMs from its top, so these are in the middle.
    """
    subnet = IPv4Network(network.subnet)
    if subnet.is_loopback:
        return [str(address) for address in itertools.islice(LOOPBACK_POOL.hosts(), CLIENTS_MAX)]
    downwards = (str(subnet[number]) for number in range(subnet.num_addresses // 2, 0, -1))
    free = (address for address in downwards if address not in taken)
    return list(itertools.islice(free, CLIENTS_MAX))
