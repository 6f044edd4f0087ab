"""etcd containers for a lab with several coordinators, on a network that only they share.

All containers start at once, so `python -m lab.containers.stores URL... -- coordinator ...` waits
until etcd is healthy and then execs the coordinator.
"""

import asyncio
import os
import sys
from collections.abc import Sequence
from ipaddress import IPv4Network
from typing import Any, NoReturn

from lab.deploy import etcd
from lab.net.compose.addressing import STATE, auxiliary_subnets, closed_network
from lab.topology.checks import ETCD_MEMBERS
from lab.topology.topology import Topology
from protocol.io.log_rotation import OLD_FILES, SIZE_BYTES

NETWORK = "lab.store"
DEFAULT_IMAGE = "quay.io/coreos/etcd:v3.5.21"
IMAGE = f"${{HVLAB_ETCD_IMAGE:-{DEFAULT_IMAGE}}}"
CLIENT_PORT, PEER_PORT = 2379, 2380
HEALTHY_TIMEOUT_S = 120.0

Document = dict[str, Any]


def _subnet(topology: Topology) -> IPv4Network:
    return auxiliary_subnets(topology)[1]


def members(topology: Topology) -> tuple[etcd.Member, ...]:
    """Return the etcd members; empty if the lab uses a file store."""
    if topology.store != "etcd":
        return ()
    hosts = [(name, _subnet(topology)[n]) for n, name in enumerate(ETCD_MEMBERS, start=2)]
    return tuple(
        etcd.Member(name, f"{host}:{CLIENT_PORT}", f"{host}:{PEER_PORT}") for name, host in hosts
    )


def address(topology: Topology, number: int) -> dict[str, str]:
    """Return coordinator `number`'s address on the etcd network, keyed by the network's name."""
    if topology.store != "etcd":
        return {}
    return {NETWORK: str(_subnet(topology)[2 + len(ETCD_MEMBERS) + number])}


def network(topology: Topology) -> Document:
    if topology.store != "etcd":
        return {}
    return {NETWORK: closed_network({"subnet": str(_subnet(topology))})}


def rotated_logging() -> Document:
    """Return a service's `logging`. By default Docker never rotates a container's output."""
    options = {"max-size": f"{SIZE_BYTES >> 20}m", "max-file": str(OLD_FILES + 1)}
    return {"driver": "json-file", "options": options}


def services(topology: Topology) -> Document:
    all_members = members(topology)
    return {
        member.name: {
            "image": IMAGE,
            "hostname": member.name,
            "entrypoint": ["etcd"],
            "command": [*etcd.options(member, all_members, STATE / "etcd", topology.name)],
            "cap_drop": ["ALL"],
            "security_opt": ["no-new-privileges:true"],
            "logging": rotated_logging(),
            "networks": {NETWORK: {"ipv4_address": member.client.partition(":")[0]}},
            "volumes": [f"{member.name}:{STATE}"],
        }
        for member in all_members
    }


def wait_prefix(urls: Sequence[str]) -> tuple[str, ...]:
    """Return the argv prefix that makes a coordinator wait for etcd."""
    return ("lab.containers.stores", *urls, "--") if urls else ()


def main(argv: Sequence[str]) -> NoReturn:
    end = argv.index("--")
    asyncio.run(etcd.until_healthy(argv[0], HEALTHY_TIMEOUT_S))
    os.execv(sys.executable, [sys.executable, "-m", *argv[end + 1 :]])


if __name__ == "__main__":
    main(sys.argv[1:])
