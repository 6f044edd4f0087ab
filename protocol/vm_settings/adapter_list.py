"""The list of a VM's network adapters, and the table of their settings.

A specification stores the first adapter's switch in `switch`, and has no list while the VM has
only a plain adapter. Released programs can thus run such a VM. Use `adapters_of` and
`with_adapters`, which hide that.
"""

from collections.abc import Iterable, Mapping
from dataclasses import fields, replace
from typing import Any

from protocol.names import VmSpec
from protocol.vm_settings.acls import check_acls
from protocol.vm_settings.adapters import (
    ACCESS,
    COMMUNITY,
    ISOLATED,
    PROMISCUOUS,
    TRUNK,
    UNTAGGED,
    Adapter,
    parse_mac,
    parse_vlans,
)
from protocol.vm_settings.drives import HardDrive
from protocol.vm_settings.setting import Kind, VmSetting, When
from protocol.vm_switch import mac_address

SYNTHETIC_MAX, LEGACY_MAX = 8, 4
NO_MAC = "000000000000"
"""What Windows shows for a dynamic address before the first start."""

_NO_ADDRESS = "0.0.0.1"
_PLAIN = Adapter()
_KINDS = {bool: Kind.FLAG, int: Kind.NUMBER, str: Kind.TEXT}
_VLAN_FIELDS = {
    UNTAGGED: (),
    ACCESS: ("vlan_id",),
    TRUNK: ("vlan_id", "vlan_list"),
    ISOLATED: ("vlan_id", "secondary_vlan_id"),
    COMMUNITY: ("vlan_id", "secondary_vlan_id"),
    PROMISCUOUS: ("vlan_id", "vlan_list"),
}
_VLAN_DEFAULTS: dict[str, Any] = {"vlan_id": 0, "secondary_vlan_id": 0, "vlan_list": ""}


def settings_of(kind: type, page: str, hardware: Iterable[str] = ()) -> dict[str, VmSetting]:
    """Return the table of a dataclass's fields that were declared with `setting`."""
    return {
        field.name: VmSetting(
            field.name,
            field.name,
            Kind.CHOICE if "choices" in field.metadata else _KINDS[type(default)],
            default,
            changes=When.OFF if field.name in hardware else When.ALWAYS,
            page=page,
            **field.metadata,
        )
        for field in fields(kind)
        if field.metadata and isinstance(default := field.default, bool | int | str)
    }


ADAPTER_SETTINGS = settings_of(Adapter, "Network Adapter", ("static_mac", "legacy"))
HARD_DRIVE_SETTINGS = settings_of(HardDrive, "Hard Drives")


def adapters_of(spec: VmSpec) -> tuple[Adapter, ...]:
    if spec.adapters is None:
        return (Adapter(dynamic_mac=spec.mac, switch=spec.switch),)
    return (
        *(replace(adapter, switch=spec.switch) for adapter in spec.adapters[:1]),
        *spec.adapters[1:],
    )


def with_adapters(spec: VmSpec, adapters: Iterable[Adapter]) -> VmSpec:
    listed = tuple(adapters)
    if not listed:
        return replace(spec, switch="", mac="", adapters=())
    first, switch = replace(listed[0], switch=""), listed[0].switch
    # A guest without frames does not need to know its address.
    plain = _PLAIN if has_frames(spec) else Adapter(dynamic_mac=first.dynamic_mac)
    if (first, *listed[1:]) == (plain,):
        return replace(spec, switch=switch, mac=first.dynamic_mac, adapters=None)
    return replace(spec, switch=switch, mac="", adapters=(first, *listed[1:]))


def has_frames(spec: VmSpec) -> bool:
    """Return whether the guest uses a network at all."""
    return spec.guest is not None or spec.workload.name == "service"


def switches_of(spec: VmSpec) -> tuple[str, ...]:
    """Return the switches that the VM needs, without duplicates."""
    names = (spec.switch, *(adapter.switch for adapter in (spec.adapters or ())[1:]))
    return tuple(dict.fromkeys(filter(None, names)))


def macs_of(spec: VmSpec) -> list[str]:
    """Return each adapter's MAC address; an empty one if it has none yet.

    That of the adapter with the VM's IP address is derived from it, unless it has another.
    """
    macs = [adapter.static_mac or adapter.dynamic_mac for adapter in spec.adapters or ()]
    macs = [spec.mac] if spec.adapters is None else macs
    if macs and not macs[0] and (spec.address or spec.guest is not None):
        macs[0] = mac_address(spec.address or _NO_ADDRESS).hex().upper()
    return macs


def is_plugged(spec: VmSpec, index: int) -> bool:
    """Return whether frames can leave the adapter at `index` of the list."""
    adapter = adapters_of(spec)[index]
    return bool(adapter.switch) or (index == 0 and has_frames(spec) and not adapter.unplugged)


def client_obstacle(spec: VmSpec) -> str:
    """Return why the lab's clients cannot reach the VM's address, or an empty string."""
    adapters = adapters_of(spec)
    if not adapters:
        return "it has no network adapter"
    first = adapters[0]
    if not is_plugged(spec, 0):
        return "its first adapter is not connected"
    if first.segment:
        return f"its virtual switch {first.switch!r} does not lead to the client network"
    if first.vlan_id:
        return f"its first adapter is on VLAN {first.vlan_id}, and the clients are untagged"
    return ""


def describe_adapter(data: Mapping[str, Any]) -> str:
    """Return an adapter of an API response in one line."""
    ids = (data["vlan_id"], data["secondary_vlan_id"], data["vlan_list"])
    vlan = (
        f"{data['vlan_mode'].lower()} VLAN {' / '.join(str(vlan_id) for vlan_id in ids if vlan_id)}"
    )
    parts = (
        data["name"],
        f"switch {data['switch']}" if data["switch"] else "no switch",
        "no MAC address yet" if data["mac"] == NO_MAC else data["mac"],
        vlan if any(ids) else "",
    )
    return ", ".join(filter(None, parts))


def changed(spec: VmSpec, adapter: Adapter, changes: Mapping[str, Any]) -> Adapter:
    """Return one of the VM's adapters with new settings. Raises ValueError."""
    if "switch" in changes:
        adapter = replace(adapter, unplugged=has_frames(spec) and not changes["switch"])
    return with_changes(adapter, changes)


def with_changes(adapter: Adapter, changes: Mapping[str, Any]) -> Adapter:
    """Return an adapter of a VM or a node with new settings. Raises ValueError.

    A new VLAN mode drops the old mode's VLANs, and a VLAN ID alone makes an untagged port an
    access port.
    """
    values = dict(changes)
    if values.get("vlan_id") and adapter.vlan_mode == UNTAGGED:
        values.setdefault("vlan_mode", ACCESS)
    if values.get("vlan_mode", adapter.vlan_mode) != adapter.vlan_mode:
        values = _VLAN_DEFAULTS | values
    if values.get("static_mac"):
        values |= {"static_mac": parse_mac(values["static_mac"]), "dynamic_mac": ""}
    return replace(adapter, **values)


def with_first_switch(spec: VmSpec, switch: str) -> VmSpec:
    """Return `spec` with its first adapter, if it has one, connected to another switch."""
    adapters = adapters_of(spec)
    if switch == spec.switch or not adapters:
        return spec
    return with_adapters(spec, (changed(spec, adapters[0], {"switch": switch}), *adapters[1:]))


def with_new_adapter(spec: VmSpec, settings: Mapping[str, Any]) -> VmSpec:
    """Return `spec` with a further adapter. Raises ValueError."""
    adapters = adapters_of(spec)
    blank = Adapter(number=max((adapter.number for adapter in adapters), default=0) + 1)
    return with_adapters(spec, (*adapters, changed(spec, blank, {"switch": "", **settings})))


def check_adapters(spec: VmSpec) -> None:
    """Raise ValueError if Windows would not accept the VM's adapters."""
    if spec.adapters is None:
        return
    adapters = adapters_of(spec)
    if spec.switch and not adapters:
        raise ValueError("The VM has no network adapter to connect: add one first.")
    legacy = sum(other.legacy for other in adapters)
    if legacy > LEGACY_MAX or len(adapters) - legacy > SYNTHETIC_MAX:
        raise ValueError(
            f"A VM can have {SYNTHETIC_MAX} network adapters and {LEGACY_MAX} legacy ones: remove "
            "one."
        )
    if len({other.number for other in adapters if 0 < other.number < 2**31}) != len(adapters):
        raise ValueError("Each network adapter needs a number of its own.")
    for adapter in adapters:
        check_adapter(adapter)


def check_values(table: Mapping[str, VmSetting], holder: object) -> None:
    """Raise ValueError for a setting of `holder` that is outside its limits."""
    for name, setting in table.items():
        value = getattr(holder, name)
        if not setting.accepts(value) or (name != "notes" and not str(value).isprintable()):
            raise ValueError(f"Invalid {name} {value!r:.80}: expected {setting.expected}.")


def check_adapter(adapter: Adapter) -> None:
    check_values(ADAPTER_SETTINGS, adapter)
    for mac in (adapter.static_mac, adapter.dynamic_mac):
        if mac and mac != parse_mac(mac):
            raise ValueError(f"Invalid MAC address {mac!r}: expected {parse_mac(mac)}.")
    parse_vlans(adapter.vlan_list)
    check_acls(adapter.acls)
    mode, used = adapter.vlan_mode, _VLAN_FIELDS[adapter.vlan_mode]
    for name in _VLAN_DEFAULTS:
        is_optional = name == "vlan_id" and mode in (ACCESS, TRUNK)
        if getattr(adapter, name) and name not in used:
            raise ValueError(f"The VLAN mode {mode} takes no {name}: choose another mode.")
        if name in used and not (getattr(adapter, name) or is_optional):
            raise ValueError(f"The VLAN mode {mode} needs a {name}.")
    if adapter.minimum_bandwidth and adapter.bandwidth_weight:
        raise ValueError("A minimum bandwidth is either absolute or a weight: set the other to 0.")
    if 0 < adapter.maximum_bandwidth < adapter.minimum_bandwidth:
        raise ValueError("The minimum bandwidth exceeds the maximum: lower it.")
