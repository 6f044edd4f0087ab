"""How clients reach a VM that answers them: its address, and from where they ask."""

from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from typing import Any

from cli.io.client import Client as Api
from cli.paths import path
from lab.errors import LabError
from lab.home import LabRecord

Data = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Reach:
    """The VM's address; the namespace from which clients ask, empty for this one; and whether they
    are proxied.
    """

    address: str
    host: str
    is_proxied: bool


async def reach(record: LabRecord, url: str, vm: str) -> Reach:
    """LabError if the VM answers no clients."""
    api = Api(url, patience_s=10.0)
    row = await api.get(path("vms", vm))
    address = str(row["address"])
    if not address:
        raise LabError(f"VM {vm!r} answers no clients: create one with --workload service")
    if row["proxied"]:
        return Reach(address, "", True)
    return Reach(address, _host(record, await api.get("/networks"), address), False)


def _host(record: LabRecord, networks: list[Data], address: str) -> str:
    """The namespace of a coordinator on the VM's network: a node does not reach its own VMs."""
    on = {
        network["name"]
        for network in networks
        if ip_address(address) in ip_network(network["subnet"])
    }
    for one in record.coordinators:
        if on & set(one.addresses):
            return one.namespace
    raise LabError(f"no coordinator is on the network of {address}, and clients ask from there")
