"""The `uplinks` of a node: the physical adapters of its external switches, and what they carry."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pydantic import Field

from lab.topology.marked_yaml import KeyPath, did_you_mean
from lab.topology.parts import Part
from protocol.vm_settings.switches import EXTERNAL

if TYPE_CHECKING:
    from lab.topology.topology import Topology

ADAPTERS_MAX = 32


class Uplink(Part):
    """What connects an external switch to the physical network."""

    adapters: int = Field(
        default=1, ge=1, le=ADAPTERS_MAX, description="Number of its physical adapters."
    )
    networks: tuple[str, ...] = Field(
        default=(),
        description="Networks that the node reaches through them. Its VMs are on the first. "
        "Default: the first network for clients.",
    )

    @property
    def is_teamed(self) -> bool:
        return self.adapters > 1


def uplinks_of(topology: "Topology", node: str) -> dict[str, Uplink]:
    """Return the uplink of each of the node's external switches, with its default filled in."""
    entry = topology.nodes[node]
    for_clients = [name for name in topology.networks if topology.role(name) == "ClusterAndClient"]
    default = tuple(name for name in for_clients[:1] if name in topology.networks_of(node))
    uplinks = {}
    for switch in entry.switches:
        if entry.switch_types.get(switch, EXTERNAL) == EXTERNAL:
            given = entry.uplinks.get(switch, Uplink())
            uplinks[switch] = Uplink(adapters=given.adapters, networks=given.networks or default)
    return uplinks


def check_uplinks(topology: "Topology") -> Iterator[tuple[KeyPath, str]]:
    for name, node in topology.nodes.items():
        own = topology.networks_of(name)
        for switch, uplink in node.uplinks.items():
            place: KeyPath = ("nodes", name, "uplinks", switch)
            if switch not in node.switches:
                yield place, f"node {name!r} has no switch {switch!r}: add it to its switches"
            elif (kind := node.switch_types.get(switch, EXTERNAL)) != EXTERNAL:
                yield place, f"switch {switch!r} is {kind}, so it has no uplink: remove one key"
            for network in uplink.networks:
                if network not in own:
                    yield place, f"{name} has no link to {network!r}: {did_you_mean(network, own)}"
