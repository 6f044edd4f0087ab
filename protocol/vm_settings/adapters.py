"""A VM's network adapter. Field names are stored keys, and the order is that on the wire."""

import re
from dataclasses import dataclass, field
from typing import Any, TypeVar

from protocol.vm_settings.acls import allows_everything
from protocol.vm_settings.unemulated import Unemulated

_Value = TypeVar("_Value", bool, int, str)

VLAN_MAX = 4094
UNTAGGED, ACCESS, TRUNK = "Untagged", "Access", "Trunk"
ISOLATED, COMMUNITY, PROMISCUOUS = PRIVATE_MODES = "Isolated", "Community", "Promiscuous"
_UINT_MAX, _BITS_MAX = 2**32 - 1, 10**12
_NO_FILTERS = Unemulated("the virtual switch filters only by VLAN", "separate guests by VLANs")
NO_SHAPING = Unemulated(
    "the virtual switch does not shape traffic", "give a network of the topology a rate or classes"
)


def setting(default: _Value, label: str, help: str, **more: Any) -> _Value:
    """Declare a field that users set. `more` holds further fields of `VmSetting`."""
    return field(
        default=default, metadata={"label": label, "help": help, "has_effect": True, **more}
    )


def without_effect(default: _Value, label: str, **more: Any) -> _Value:
    """Declare a field that is descriptive or, with `unemulated`, refused."""
    return setting(default, label, f"{label}.", has_effect=False, **more)


@dataclass(frozen=True, slots=True)
class Adapter:
    """One network adapter.

    - `number`: identifies it within its VM, also after others have been removed.
    - `dynamic_mac`: the address that it got at a start. `static_mac` takes precedence.
    - `unplugged`: it was given no switch on purpose. A Linux guest's first adapter is otherwise on
      the client network even without one.
    - `segment`: which adapters it can reach; empty for the lab's client network. It depends on the
      node, so it is set only in the specification that a node is sent.
    """

    number: int = 1
    dynamic_mac: str = ""
    unplugged: bool = False
    segment: str = ""
    name: str = setting("Network Adapter", "Name", "Name of the adapter.", minimum=1, maximum=100)
    switch: str = setting("", "Switch", "Virtual switch. Empty for none.", maximum=64)
    static_mac: str = setting(
        "", "Static MAC address", "MAC address. Empty for a dynamic one.", maximum=17
    )
    legacy: bool = setting(False, "Legacy", "Legacy adapter. A Linux guest sees no difference.")
    vlan_mode: str = setting(
        UNTAGGED,
        "VLAN mode",
        "VLAN mode. A VLAN ID alone selects Access.",
        choices=(UNTAGGED, ACCESS, TRUNK, *PRIVATE_MODES),
    )
    vlan_id: int = setting(
        0, "VLAN ID", "Access, native or primary VLAN. 0 is untagged.", maximum=VLAN_MAX
    )
    secondary_vlan_id: int = setting(
        0, "Secondary VLAN ID", "Secondary VLAN of an isolated or community port.", maximum=VLAN_MAX
    )
    vlan_list: str = setting(
        "",
        "VLAN list",
        "Allowed VLANs of a trunk or secondary VLANs of a promiscuous port, such as 10,20-29.",
        maximum=1024,
    )
    mac_spoofing: bool = setting(
        False, "MAC address spoofing", "Let the guest use other MAC addresses towards other guests."
    )
    dhcp_guard: bool = without_effect(False, "DHCP guard", unemulated=_NO_FILTERS)
    router_guard: bool = without_effect(False, "Router guard", unemulated=_NO_FILTERS)
    port_mirroring: str = without_effect(
        "None",
        "Port mirroring",
        choices=("None", "Destination", "Source"),
        unemulated=Unemulated("the virtual switch copies no frames"),
    )
    ieee_priority_tag: bool = without_effect(False, "IEEE priority tag")
    allow_teaming: bool = without_effect(False, "NIC teaming")
    device_naming: bool = without_effect(False, "Device naming")
    protected_network: bool = setting(
        True, "Protected network", "Live migrate the VM if its switch loses its link."
    )
    maximum_bandwidth: int = without_effect(
        0, "Maximum bandwidth in bit/s", maximum=_BITS_MAX, unemulated=NO_SHAPING
    )
    minimum_bandwidth: int = without_effect(
        0, "Minimum bandwidth in bit/s", maximum=_BITS_MAX, unemulated=NO_SHAPING
    )
    bandwidth_weight: int = without_effect(
        0, "Minimum bandwidth weight", maximum=100, unemulated=NO_SHAPING
    )
    vmq_weight: int = without_effect(100, "VMQ weight", maximum=100)
    iov_weight: int = without_effect(0, "SR-IOV weight", maximum=100)
    iov_queue_pairs: int = without_effect(1, "SR-IOV queue pairs", minimum=1, maximum=_UINT_MAX)
    iov_interrupt_moderation: str = without_effect(
        "Default",
        "SR-IOV interrupt moderation",
        choices=("Default", "Adaptive", "Off", "Low", "Medium", "High"),
    )
    ipsec_offload_max_sa: int = without_effect(512, "IPsec offload associations", maximum=4096)
    storm_limit: int = without_effect(
        0, "Broadcast packets per second", maximum=_UINT_MAX, unemulated=_NO_FILTERS
    )
    dynamic_ip_address_limit: int = without_effect(
        0, "Learned IP addresses", maximum=_UINT_MAX, unemulated=_NO_FILTERS
    )
    isolation_mode: str = without_effect(
        "None",
        "Isolation mode",
        choices=("None", "NativeVirtualSubnet", "ExternalVirtualSubnet", "Vlan"),
        unemulated=_NO_FILTERS,
    )
    isolation_id: int = without_effect(
        0, "Default isolation ID", maximum=2**24 - 1, unemulated=_NO_FILTERS
    )
    allow_untagged: bool = without_effect(False, "Untagged traffic on an isolated port")
    multi_tenant_stack: bool = without_effect(False, "Multi-tenant stack")
    acls: str = setting(
        "",
        "ACLs",
        "Rules such as Inbound Deny remote=10.0.0.0/8, separated by semicolons.",
        has_effect=False,
        maximum=8192,
        unemulated=_NO_FILTERS._replace(is_harmless=lambda rules: allows_everything(str(rules))),
    )

    @property
    def vlan(self) -> "Vlan":
        return Vlan(self.vlan_mode, self.vlan_id, self.secondary_vlan_id, self.vlan_list)


@dataclass(frozen=True, slots=True)
class Vlan:
    """The VLAN settings of an adapter, as the VM switch needs them."""

    mode: str = UNTAGGED
    id: int = 0
    secondary: int = 0
    listed: str = ""


NO_VLAN = Vlan()


def parse_vlans(text: str) -> frozenset[int]:
    """Return the VLANs of a list such as `10,20-29`. Raises ValueError."""
    vlan_ids: set[int] = set()
    for part in text.split(",") if text else ():
        match = re.fullmatch(r" *([0-9]{1,4})(?:-([0-9]{1,4}))? *", part)
        first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, 0)
        if not 1 <= first <= last <= VLAN_MAX:
            raise ValueError(
                f"Invalid VLAN list {text[:80]!r}: expected VLANs from 1 to {VLAN_MAX}, such as "
                "10,20-29."
            )
        vlan_ids.update(range(first, last + 1))
    return frozenset(vlan_ids)


def parse_mac(text: str) -> str:
    """Return a unicast MAC address as 12 upper-case digits, as on Windows. Raises ValueError."""
    digits = re.sub("[-:.]", "", text).upper()
    if not re.fullmatch("[0-9A-F]{12}", digits) or int(digits[:2], 16) & 1 or not int(digits, 16):
        raise ValueError(
            f"Invalid MAC address {text[:80]!r}: expected a unicast address such as "
            "00-15-5D-01-02-03."
        )
    return digits
