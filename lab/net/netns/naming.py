"""Names of a lab's namespaces and interfaces.

Every name that is visible on the host contains the lab's tag, to avoid collisions.

```text
hvlab-3f2a-node1     namespace of a program
hvlab-3f2a.switch    namespace of the switch: a bridge for each network, a port for each NIC
hvl-3f2a             the only interface on the host, through which the lab's APIs are reached
p.2.1                port of the 2nd host (nodes, coordinators, san) on the 1st network
```

Topology names contain no dot, so a network cannot collide with a port or the operator network.
"""

import zlib
from collections.abc import Iterator
from dataclasses import dataclass

PREFIX = "hvlab-"
OPERATORS = "lab.operators"
"""The network from the host to the coordinators. It is not part of the topology."""

OPERATORS_NUMBER = 0
TAG_COUNT = 0x10000
FIRST_INDEX, INDEXES_PER_HOST = 1000, 100
RESERVED_NAMES = frozenset({"lo", "all", "default"})
"""Interface names that the kernel reserves."""


@dataclass(frozen=True, slots=True)
class Names:
    """The names of one lab."""

    tag: str

    def namespace(self, host: str) -> str:
        return f"{PREFIX}{self.tag}-{host}"

    @property
    def switch(self) -> str:
        return f"{PREFIX}{self.tag}.switch"

    @property
    def outside(self) -> str:
        """The lab's interface in the namespace of the process that starts it."""
        return f"hvl-{self.tag}"

    def owns(self, namespace: str) -> bool:
        return namespace.startswith((f"{PREFIX}{self.tag}-", f"{PREFIX}{self.tag}."))


def port(host_number: int, network_number: int) -> str:
    """Return the name of a NIC's switch port. `parse_port` is the inverse."""
    return f"p.{host_number}.{network_number}"


def port_index(port_name: str) -> int:
    """Return the interface index to request for a port.

    The kernel reports a link state change immediately only if the two ends of a veth pair have
    different indexes. Otherwise it takes up to a second.
    """
    host, network = parse_port(port_name)
    return FIRST_INDEX + host * INDEXES_PER_HOST + network


def parse_port(port_name: str) -> tuple[int, int]:
    """Return the host number and the network number in a port name."""
    _, host, network = port_name.split(".")
    return int(host), int(network)


def nic_name(network: str) -> str:
    """Return a NIC's interface name, after its network. Topologies limit those to 15 characters."""
    return f"{network}.nic" if network in RESERVED_NAMES else network


def tags(seed: str) -> Iterator[str]:
    """Yield all tags, starting at a hash of `seed` so that labs of different homes rarely
    collide.
    """
    start = zlib.crc32(seed.encode())
    return (f"{(start + offset) % TAG_COUNT:04x}" for offset in range(TAG_COUNT))
