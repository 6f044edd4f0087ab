"""A node's virtual switch, and the table of its settings. Field names are stored keys."""

from dataclasses import dataclass, replace

from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS, settings_of
from protocol.vm_settings.adapters import NO_SHAPING, Adapter, setting
from protocol.vm_settings.unemulated import Unemulated

EXTERNAL, INTERNAL, PRIVATE = SWITCH_TYPES = "External", "Internal", "Private"


@dataclass(frozen=True, slots=True)
class Switch:
    name: str = setting("", "Name", "Name of the switch.", minimum=1, maximum=64)
    type: str = setting(
        EXTERNAL,
        "Connection type",
        "An external switch leads to a network. The others connect only the VMs of one node.",
        choices=SWITCH_TYPES,
    )
    net_adapter: str = setting(
        "",
        "Network",
        "Network of an external switch. Empty for the one on which clients reach VMs.",
        maximum=64,
    )
    notes: str = setting("", "Notes", "Notes about the switch.", has_effect=False, maximum=1024)
    allow_management_os: bool = setting(
        True, "Shared with the node", "Give the node an adapter on an external switch."
    )
    bandwidth_mode: str = setting(
        "None",
        "Minimum bandwidth mode",
        "How minimum bandwidths are given.",
        has_effect=False,
        choices=("Default", "Weight", "Absolute", "None"),
    )
    default_flow_bandwidth: int = setting(
        0,
        "Default bandwidth",
        "Bit/s reserved for other traffic.",
        has_effect=False,
        maximum=10**12,
        unemulated=NO_SHAPING,
    )
    default_flow_weight: int = setting(
        0,
        "Default weight",
        "Weight of other traffic.",
        has_effect=False,
        maximum=100,
        unemulated=NO_SHAPING,
    )
    changed_adapters: tuple[Adapter, ...] = ()
    """The node's adapters on a shared switch, once they differ from the one that it came with."""

    @property
    def is_shared(self) -> bool:
        return self.allow_management_os if self.type == EXTERNAL else self.type == INTERNAL

    @property
    def host_adapters(self) -> tuple[Adapter, ...]:
        """The node's own virtual adapters on this switch."""
        return (self.changed_adapters or (Adapter(name=self.name),)) if self.is_shared else ()

    def with_host_adapters(self, adapters: tuple[Adapter, ...]) -> "Switch":
        """As on Windows, an internal switch is a private one on which the node has an adapter."""
        if self.type == EXTERNAL:
            return replace(self, changed_adapters=adapters, allow_management_os=bool(adapters))
        return replace(self, changed_adapters=adapters, type=INTERNAL if adapters else PRIVATE)


SWITCH_SETTINGS = settings_of(Switch, "Virtual Switch")

_NO_TRAFFIC = Unemulated("a node's own adapter carries no traffic", "leave it untagged")
HOST_ADAPTER_SETTINGS = ADAPTER_SETTINGS | {
    "vlan_mode": ADAPTER_SETTINGS["vlan_mode"]._replace(unemulated=_NO_TRAFFIC),
    "vlan_id": ADAPTER_SETTINGS["vlan_id"]._replace(unemulated=_NO_TRAFFIC),
}
"""The settings of the adapters that a node has on its switches."""


@dataclass(frozen=True, slots=True)
class HostNetwork:
    """What an operator has changed about a node's switches and MAC addresses.

    `switches` were created or changed. `hidden` has the `name_key` of each switch that the agent
    reports, but that was changed or removed. An empty end of the MAC range has its default.
    """

    switches: tuple[Switch, ...] = ()
    hidden: tuple[str, ...] = ()
    mac_minimum: str = ""
    mac_maximum: str = ""


DEFAULT_NETWORK = HostNetwork()
