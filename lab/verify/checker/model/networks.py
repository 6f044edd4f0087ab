"""The model's transitions for adapters, virtual switches and the cluster's networks.

A VM has the fields `adapter.NUMBER.*`. A node has `switch.NAME.*`, and below those the fields of
its own adapters on that switch.
"""

import re
from collections.abc import Iterator, Mapping

from lab.verify.checker.model.fields import ADAPTER_SETTINGS, SWITCH_SETTINGS
from lab.verify.checker.model.state import CLUSTER, Effect, Key, key_of, name_key
from lab.verify.checker.model.steps import (
    Step,
    Transition,
    Unknown,
    all_of,
    assign,
    assign_all,
    assigns,
    exactly,
    if_given,
    leave_open,
    opens,
    opens_all,
)
from lab.verify.checker.record import Value

NO_VLANS: Mapping[str, Value] = {"vlan_id": 0, "secondary_vlan_id": 0, "vlan_list": ""}
CONNECTION = ("type", "net_adapter", "allow_management_os")


def switch_prefix(name: Value) -> str:
    """A dot in the name would make the prefix of one switch a prefix of another's."""
    return f"switch.{name_key(str(name)).replace('.', '%2e')}."


def _mac(text: Value) -> str:
    return re.sub("[^0-9A-F]", "", str(text).upper())


# ---- Adapters. `prefix` is that of all adapters of a VM, or of a node's on one switch.


def _adapter_values(given: Mapping[str, Value], vlan_mode: Value) -> dict[str, Value]:
    """A VLAN ID alone selects the access mode, and another mode drops the VLANs of the old one."""
    values = {name: given[name] for name in ADAPTER_SETTINGS if name in given}
    if values.get("vlan_id") and vlan_mode == "Untagged":
        values.setdefault("vlan_mode", "Access")
    if values.get("vlan_mode", vlan_mode) != vlan_mode:
        values = {**NO_VLANS, **values}
    if values.get("static_mac"):
        values |= dict.fromkeys(("static_mac", "mac"), _mac(values["static_mac"]))
    return values


def _number(step: Step, key: Key, prefix: str) -> str:
    wanted = str(step.given("adapter"))
    numbers = step.known_list(key, f"{prefix}numbers")
    if wanted in numbers:
        return wanted
    names = {each: name_key(str(step.known(key, f"{prefix}{each}.name"))) for each in numbers}
    matches = [each for each in numbers if names[each] == name_key(wanted)]
    if len(matches) != 1:
        raise Unknown
    return matches[0]


def _add(step: Step, key: Key, prefix: str) -> Iterator[Effect]:
    numbers = step.known_list(key, f"{prefix}numbers")
    new = str(max(map(int, numbers), default=0) + 1)
    yield assign(key, f"{prefix}numbers", (*numbers, new))
    yield from leave_open(key, f"{prefix}{new}.")
    values = _adapter_values(step.body, "Untagged")
    if key[0] == "node":  # the switch is in the path, in any spelling
        del values["switch"]
    yield from assign_all(key, values, f"{prefix}{new}.")


def _change(step: Step, key: Key, prefix: str, given: Mapping[str, Value]) -> Iterator[Effect]:
    if "static_mac" in given:
        yield from leave_open(key, f"{prefix}mac")
    has_vlan = "vlan_id" in given or "vlan_mode" in given
    vlan_mode = step.known(key, f"{prefix}vlan_mode") if has_vlan else None
    yield from assign_all(key, _adapter_values(given, vlan_mode), prefix)


def _remove(step: Step, key: Key, prefix: str) -> Iterator[Effect]:
    number = _number(step, key, prefix)
    others = tuple(each for each in step.known_list(key, f"{prefix}numbers") if each != number)
    yield assign(key, f"{prefix}numbers", others)
    yield from leave_open(key, f"{prefix}{number}.")


def _set_adapter(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    return _change(step, vm, f"adapter.{_number(step, vm, 'adapter.')}.", step.body)


def _connect_first_adapter(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    for number in step.known_list(vm, "adapter.numbers")[:1]:
        yield assign(vm, f"adapter.{number}.switch", step.given("switch"))
        yield assign(vm, "switch", step.given("switch"))


def create_vm_adapters(step: Step) -> Iterator[Effect]:
    vm = key_of("vm", str(step.given("name")))
    if "adapters" not in step.body:
        if step.body.get("switch"):
            yield assign(vm, "adapter.1.switch", step.body["switch"])
        return
    numbers = step.given_list("adapters")
    yield assign(vm, "adapter.numbers", numbers)
    for number in numbers:
        prefix = f"adapters.{number}."
        given = {name.removeprefix(prefix): value for name, value in step.body.items()}
        given = {name: value for name, value in given.items() if prefix + name in step.body}
        yield from assign_all(vm, _adapter_values(given, "Untagged"), f"adapter.{number}.")


# ---- Virtual switches


def _switches(step: Step, node: Key, added: Value = None, removed: Value = None) -> Effect:
    names = {*step.known_list(node, "switches")} - {name_key(str(removed or ""))}
    names |= {name_key(str(added))} if added else set()
    return assign(node, "switches", tuple(sorted(names)))


def _switch_settings(step: Step, node: Key, prefix: str) -> Iterator[Effect]:
    """The type and the network imply each other, and decide whether the node has an adapter."""
    if step.body.keys() & {"name", *CONNECTION}:
        yield from leave_open(node, f"{prefix}adapter.")
    if step.body.keys() & {"type", "net_adapter"}:
        yield from leave_open(node, *(prefix + name for name in CONNECTION))
    for name in step.body.keys() & set(SWITCH_SETTINGS):
        value = step.body[name]
        yield assign(node, prefix + name, name_key(str(value)) if name == "net_adapter" else value)


def _create_switch(step: Step) -> Iterator[Effect]:
    node = step.key("node")
    prefix = switch_prefix(step.given("name"))
    yield _switches(step, node, added=step.given("name"))
    yield from leave_open(node, prefix)
    yield from _switch_settings(step, node, prefix)


def _set_switch(step: Step) -> Iterator[Effect]:
    node = step.key("node")
    old = step.given("switch")
    new = step.body.get("name", old)
    if switch_prefix(new) != switch_prefix(old):
        yield _switches(step, node, added=new, removed=old)
        yield from leave_open(node, switch_prefix(old), switch_prefix(new))
        yield from assign_all(node, step.known_fields(node, switch_prefix(old)), switch_prefix(new))
    yield from _switch_settings(step, node, switch_prefix(new))


def _follow_switch(step: Step) -> Iterator[Effect]:
    """The VMs of the switch's node get its new name, and the others keep the old one."""
    old = name_key(str(step.given("switch")))
    for vm, numbers in step.known_of_all("vm", "adapter.numbers").items():
        names = (
            [f"adapter.{number}.switch" for number in numbers] if isinstance(numbers, tuple) else []
        )
        for name in ("switch", *names):
            if name_key(str(step.known(vm, name))) == old:
                yield from leave_open(vm, name)


def _remove_switch(step: Step) -> Iterator[Effect]:
    node = step.key("node")
    yield _switches(step, node, removed=step.given("switch"))
    yield from leave_open(node, switch_prefix(step.given("switch")))


def _host_adapters(step: Step) -> tuple[Key, str]:
    return step.key("node"), f"{switch_prefix(step.given('switch'))}adapter."


def _set_host_adapter(step: Step) -> Iterator[Effect]:
    node, prefix = _host_adapters(step)
    given = {name: value for name, value in step.body.items() if name != "switch"}
    return _change(step, node, f"{prefix}{_number(step, node, prefix)}.", given)


def _add_host_adapter(step: Step) -> Iterator[Effect]:
    """The first adapter makes the switch a shared or an internal one."""
    yield from _add(step, *_host_adapters(step))
    yield from _sharing(step)


def _remove_host_adapter(step: Step) -> Iterator[Effect]:
    yield from _remove(step, *_host_adapters(step))
    yield from _sharing(step)


def _sharing(step: Step) -> Iterator[Effect]:
    prefix = switch_prefix(step.given("switch"))
    return leave_open(step.key("node"), f"{prefix}type", f"{prefix}allow_management_os")


def _set_mac_range(step: Step) -> Iterator[Effect]:
    given = [name for name in ("mac_minimum", "mac_maximum") if name in step.body]
    if not given:
        raise Unknown
    return assign_all(step.key("node"), {name: _mac(step.body[name]) for name in given})


# ---- Networks


def _set_migration_networks(step: Step) -> Iterator[Effect]:
    yield assign(CLUSTER, "migration.fallback", step.given("fallback"))
    for name in ("order", "exclude"):
        networks = [step.key("network", each) for each in step.given_list(name)]
        names = tuple(str(step.model.value(network, "name")) for network in networks)
        yield assign(CLUSTER, f"migration.{name}", names)


def _of_adapters(transition: Transition) -> Transition:
    """A VM's `switch` is that of its first adapter, and its boot order may list adapters."""
    return all_of(exactly(transition, opens("vm", "adapter.")), opens("vm", "switch", "boot_order"))


def _of_switches(transition: Transition) -> Transition:
    return exactly(transition, opens("node", "switches", "switch."))


CONNECT_VM = if_given("switch", exactly(_connect_first_adapter, opens("vm", "switch", "adapter.")))

NETWORK_TRANSITIONS: Mapping[str, Transition] = {
    "addAdapter": _of_adapters(lambda step: _add(step, step.key("vm"), "adapter.")),
    "setAdapter": _of_adapters(_set_adapter),
    "removeAdapter": _of_adapters(lambda step: _remove(step, step.key("vm"), "adapter.")),
    "createSwitch": _of_switches(_create_switch),
    "setSwitch": all_of(
        _of_switches(_set_switch),
        if_given("name", exactly(_follow_switch, opens_all("vm", "switch", "adapter."))),
    ),
    "removeSwitch": _of_switches(_remove_switch),
    "addHostAdapter": _of_switches(_add_host_adapter),
    "setHostAdapter": _of_switches(_set_host_adapter),
    "removeHostAdapter": _of_switches(_remove_host_adapter),
    "setMacRange": exactly(_set_mac_range, opens("node", "mac_minimum", "mac_maximum")),
    "setNetwork": all_of(
        if_given("metric", opens("network", "metric", "auto_metric")),
        if_given("auto_metric", opens("network", "metric")),
        assigns(
            "network", "role", "metric", "auto_metric", migration_rate="migration_rate_bytes_per_s"
        ),
    ),
    "renameNetwork": assigns("network", name="display_name"),
    "setMigrationNetworks": exactly(_set_migration_networks, opens_all("cluster", "migration.")),
}
