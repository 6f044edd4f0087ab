"""Cross-field validation of a topology."""

import itertools
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from lab.topology.condition import check_condition
from lab.topology.hosts import check_hosts
from lab.topology.installation import check_installations
from lab.topology.isos import check_isos
from lab.topology.marked_yaml import KeyPath, did_you_mean
from lab.topology.memory import start_peaks, usable_bytes, vms_with_memory
from lab.topology.networks import check_display_names, check_migration_networks
from lab.topology.parts import COORDINATORS_MAX, WITNESS_KINDS, WitnessPart, check_property
from lab.topology.roles import check_roles
from lab.topology.rules import check_rules
from lab.topology.san import check_san, volume_names
from lab.topology.uplinks import check_uplinks
from lab.topology.wires import check_paths, check_switches, check_wires
from protocol.names import PAGE_BYTES, Fill, LinuxGuest, VmSpec
from protocol.naming import name_key
from protocol.program_files import check_image_paths
from protocol.units import exact_size, plural
from protocol.vm_settings.table import with_spec_values
from protocol.windows.cloud_witness import witness_name
from protocol.windows.personalities import Feature, Personality
from protocol.workload import (
    LINUX_IMAGE_BYTES_MIN,
    check_combined_memory,
    expected_memory_bytes,
    parse_workload,
)

if TYPE_CHECKING:
    from lab.topology.topology import Topology, Vm

NODES_MAX = 64
NETWORKS_MAX = 16
VM_PROGRAM_KEYS = ("env", "command", "files", "cap_add")
RESERVED = ("coordinator", "san", "relay", "witness", "all")
"""Names that have a special meaning in commands, so no node or network may use them."""

ETCD_MEMBERS = ("e1", "e2", "e3")
"""A lab's etcd has three members, so that it survives the loss of one."""

PROBLEMS_MAX = 20
"""A check stops after so many. Only one is shown, and the hint of each may search all names."""

Problem = tuple[KeyPath, str]


def check(topology: "Topology") -> Iterator[Problem]:
    """Yield the location and message of the problems that the first failing check finds."""
    checks: tuple[Callable[[Topology], Iterator[Problem]], ...] = (
        _check_counts,
        _check_names,
        check_display_names,
        _check_nics,
        _check_unused_networks,
        _check_subnets,
        check_wires,
        _check_control_networks,
        check_migration_networks,
        _check_store,
        _check_quorum,
        _check_weights,
        _check_properties,
        check_san,
        _check_vms,
        _check_node_memory,
        check_condition,
        check_roles,
        check_rules,
        check_installations,
        check_switches,
        check_uplinks,
        check_isos,
        check_paths,
        lambda topology: check_hosts(topology, ETCD_MEMBERS),
    )
    for part in checks:
        problems = list(itertools.islice(part(topology), PROBLEMS_MAX))
        yield from problems
        if problems:  # later checks would only report consequences
            return


def check_machine(topology: "Topology", memory_bytes: int) -> str | None:
    """Return why the lab does not fit a machine with `memory_bytes` of memory, or None.

    Nodes and VMs may be larger than the machine, because only memory in use takes its memory.
    """
    has = f"but this machine has {memory_bytes // 2**20}MiB"
    needs = {name: _expected_memory_bytes(vm) for name, vm in topology.vms.items()}
    for name, needed in needs.items():
        if needed > memory_bytes:
            remedy = "make the VM smaller, or set its memory_in_use"
            return f"VM {name!r} needs {exact_size(needed)}, {has}: {remedy}"
    if (total := sum(needs.values())) > memory_bytes:
        remedy = "use fewer or smaller VMs, or set their memory_in_use"
        return f"the VMs need {exact_size(total)} in total, {has}: {remedy}"
    return None


def _expected_memory_bytes(vm: "Vm") -> int:
    guest = LinuxGuest() if vm.guest == "linux" else None
    spec = VmSpec(vm.memory, parse_workload(vm.workload), Fill(vm.fill), 0, guest=guest)
    return expected_memory_bytes(with_spec_values(spec, vm.model_dump(include={"memory_in_use"})))


def _check_counts(topology: "Topology") -> Iterator[Problem]:
    for key, count, maximum in (
        ("networks", len(topology.networks), NETWORKS_MAX),
        ("nodes", len(topology.nodes), NODES_MAX),
        ("coordinators", len(topology.all_coordinators), COORDINATORS_MAX),
    ):
        if not 1 <= count <= maximum:
            yield (key,), f"there are {count} {key}: a lab needs 1 to {maximum}"


def _check_names(topology: "Topology") -> Iterator[Problem]:
    """Names must be unique across kinds, because commands accept several kinds in one argument."""
    owners: dict[str, str] = {}
    if topology.store == "etcd":
        owners = dict.fromkeys(ETCD_MEMBERS, "etcd members")
    for key, group in (
        ("coordinators", topology.coordinators),
        ("networks", topology.networks),
        ("nodes", topology.nodes),
        ("sites", topology.sites),
        ("vms", topology.vms),
    ):
        for name in group:
            folded = name_key(name)
            if folded in RESERVED and key != "vms":
                yield (key, name), f"{name!r} is a reserved name: choose another"
            elif folded in owners:
                yield (
                    (key, name),
                    f"{name!r} is already the name of one of the {owners[folded]}: choose another",
                )
            owners[folded] = key


def _check_nics(topology: "Topology") -> Iterator[Problem]:
    locations: list[tuple[KeyPath, str, Collection[str] | None]] = [
        (("nodes", name, "networks"), f"node {name!r}", node.networks)
        for name, node in topology.nodes.items()
    ]
    locations += [
        (("coordinators", name, "networks"), f"coordinator {name!r}", coordinator.networks)
        for name, coordinator in topology.coordinators.items()
    ]
    locations.append(
        (("coordinator", "networks"), "the coordinator", topology.coordinator.networks)
    )
    for place, subject, networks in locations:
        if networks is None:
            continue
        if not networks:
            yield place, f"{subject} has no NIC: list at least one network, or omit the key"
        for index, network in enumerate(networks):
            at = network if isinstance(networks, Mapping) else index
            if network not in topology.networks:
                hint = did_you_mean(network, topology.networks)
                yield (*place, at), f"{subject} refers to unknown network {network!r}: {hint}"
            elif network in list(networks)[:index]:
                yield (*place, at), f"{subject} lists network {network!r} twice: remove one"


def _check_unused_networks(topology: "Topology") -> Iterator[Problem]:
    for name in topology.networks:
        if not any(name in topology.networks_of(node) for node in topology.nodes):
            yield (
                ("networks", name),
                f"network {name!r} has no NICs: attach a node to it, or remove it",
            )


def _check_subnets(topology: "Topology") -> Iterator[Problem]:
    for (first, first_network), (second, second_network) in itertools.combinations(
        topology.networks.items(), 2
    ):
        place = ("networks", second, "subnet")
        if first_network.subnet == second_network.subnet:
            yield (
                place,
                f"{second_network.subnet} is already the subnet of {first!r}: choose another",
            )
        elif first_network.subnet.overlaps(second_network.subnet):
            yield (
                place,
                f"{second_network.subnet} overlaps {first_network.subnet} of {first!r}: "
                "choose a disjoint subnet",
            )
    for name, network in topology.networks.items():
        members = sum(name in topology.networks_of(node) for node in topology.nodes)
        members += sum(
            name in topology.networks_of_coordinator(coordinator)
            for coordinator in topology.all_coordinators
        )
        members += name in topology.networks_of_san
        hosts = network.subnet.num_addresses - 2
        if hosts < members:
            yield (
                ("networks", name, "subnet"),
                f"{network.subnet} has room for {plural(max(hosts, 0), 'host')}, but needs "
                f"{members}: choose a larger subnet",
            )


def _check_control_networks(topology: "Topology") -> Iterator[Problem]:
    """Every node must share a cluster network with every coordinator."""
    for coordinator in topology.all_coordinators:
        subject = f"coordinator {coordinator!r}" if topology.coordinators else "the coordinator"
        reached = topology.networks_of_coordinator(coordinator)
        offered = {name for name in reached if topology.role(name) != "None"}
        for node in topology.nodes:
            if offered.isdisjoint(topology.networks_of(node)):
                yield (
                    ("nodes", node),
                    f"node {node!r} shares no cluster network with {subject}: "
                    f"put both on one whose role is Cluster or ClusterAndClient",
                )


def _check_store(topology: "Topology") -> Iterator[Problem]:
    count = len(topology.coordinators)
    if count and topology.coordinator.networks is not None:
        yield ("coordinator",), "coordinator and coordinators are mutually exclusive: remove one"
    if count > 1 and topology.store == "sqlite":
        yield (
            ("coordinators",),
            f"{count} coordinators cannot share a SQLite store: add store: etcd, or use one "
            "coordinator",
        )


def _witness_problem(topology: "Topology", witness: WitnessPart) -> str:
    if [witness.disk, witness.share, witness.cloud].count(None) != 2:
        return "quorum.witness needs exactly one of disk: NAME and share: NAME, or cloud: ACCOUNT"
    if witness.cloud is None:
        return "" if witness.endpoint is None else "only a cloud witness has an endpoint"
    try:
        witness_name(witness.cloud, witness.endpoint)
    except ValueError as error:
        return str(error)
    return Personality(topology.personality).missing(Feature.CLOUD_WITNESS)


def _check_quorum(topology: "Topology") -> Iterator[Problem]:
    """The witness must match the quorum mode."""
    mode, witness = topology.quorum.mode, topology.quorum.witness
    place: KeyPath = ("quorum", "witness")
    if witness is not None and (problem := _witness_problem(topology, witness)):
        yield place, problem
        return
    kind = None if witness is None else "share" if witness.disk is None else "disk"
    if mode is None:
        return
    needed = WITNESS_KINDS.get(mode)
    if needed is not None and kind is None:
        yield ("quorum", "mode"), f"{mode} needs a witness: add witness: {{{needed}: NAME}}"
    elif needed is None and kind is not None:
        yield place, f"{mode} takes no witness: remove it, or choose a mode with a {kind} witness"
    elif needed != kind:
        yield place, f"{mode} needs a {needed} witness, not a {kind}: use {needed}: NAME"


def _check_weights(topology: "Topology") -> Iterator[Problem]:
    without = [name for name in topology.members if topology.nodes[name].weight == 0]
    if without and topology.quorum.mode == "DiskOnly":
        yield ("nodes", without[0], "weight"), "nodes have no votes under DiskOnly: remove weight"
    elif without and len(without) == len(topology.members):
        yield ("nodes", without[-1], "weight"), "no node has a vote: remove one weight"


def _check_properties(topology: "Topology") -> Iterator[Problem]:
    for name, value in topology.properties.items():
        if problem := check_property(name, value, topology.personality):
            yield ("properties", name), problem
    for name, node in topology.nodes.items():
        limit = node.model_dump(include={"migrations_max"})["migrations_max"] or 1
        if limit > 1 and not topology.supports(Feature.CONCURRENT_MIGRATIONS):
            since = Feature.CONCURRENT_MIGRATIONS.since.value
            yield ("nodes", name, "migrations_max"), f"this limit requires {since} or later"
    for name, key in (("SameSubnetDelay", "delay"), ("SameSubnetThreshold", "threshold")):
        if name in topology.properties and key in topology.timing.model_fields_set:
            yield ("properties", name), f"{name} and timing.{key} are the same setting: remove one"


def _check_guest(topology: "Topology", name: str) -> Iterator[Problem]:
    """Check that a VM's keys suit its kind of guest, and that its disk has a volume."""
    vm, place = topology.vms[name], ("vms", name)
    given = vm.model_dump(exclude_defaults=True)
    kernel_keys = ("kernel", "initrd", "append")
    if vm.guest == "synthetic":
        unused = [*kernel_keys, "disk_image", "boot", "container_image", "ports"]
        reason = "is not Linux: add guest: linux"
    elif vm.container_image:
        unused = ["workload", "fill", "memory_in_use"]
        unused += ["kernel", "initrd", "disk_image", "boot", "parents"]
        reason = "runs a container image: remove the key"
    elif vm.boot == "disk":
        unused, reason = (
            ["workload", "fill", "memory_in_use", *kernel_keys],
            "boots from its disk: remove the key",
        )
    else:
        unused, reason = ["workload", "fill", "memory_in_use"], "runs Linux: remove the key"
    for key in (key for key in unused if key in given):
        yield (*place, key), f"{key} does not apply to VM {name!r}, which {reason}"
    try:
        check_image_paths(vm.files or ())
    except ValueError as error:
        yield (*place, "files"), f"files of VM {name!r}: {error}"
    for key in VM_PROGRAM_KEYS:
        if key in given and not vm.container_image:
            yield (*place, key), f"{key} of VM {name!r} is for an image: add container_image"
    if given.get("generation") == 2 and not topology.supports(Feature.GENERATION_2):
        since = Feature.GENERATION_2.since.value
        yield (*place, "generation"), f"VM {name!r} is of generation 2: add personality: {since}"
    if vm.boot == "disk" and not vm.disk_image:
        yield (*place, "boot"), f"VM {name!r} has nothing on its disk to boot: add disk_image"
    if vm.needs_linux_image and vm.memory < LINUX_IMAGE_BYTES_MIN:
        minimum = exact_size(LINUX_IMAGE_BYTES_MIN)
        yield (*place, "memory"), f"VM {name!r} needs at least {minimum} for the built-in Linux"
    for parent in (parent for parent in vm.parents if parent not in topology.vhds):
        yield (*place, "parents"), f"the parent {parent!r} of VM {name!r} is not in vhds: add it"
    luns = topology.san.luns if topology.san else ()
    if vm.first_disk_key and not vm.local and not any(lun.use == "volume" for lun in luns):
        yield (
            (*place, vm.first_disk_key),
            f"the disk of VM {name!r} needs a shared volume: add a san with a LUN of use: volume, "
            "or set local: true",
        )


def _check_vhds(topology: "Topology") -> Iterator[Problem]:
    volumes = volume_names(topology).values()
    for path in topology.vhds:
        match = re.fullmatch(r"([^/]+)/.+\.vhdx?", path)
        if match is None or match[1] not in volumes:
            yield (
                ("vhds", path),
                f"invalid virtual disk {path!r}: expected a path such as Volume1/base.vhd, on one "
                f"of the {len(volumes)} LUNs of use: volume",
            )


def _check_vms(topology: "Topology") -> Iterator[Problem]:
    yield from _check_vhds(topology)
    largest = max((node.memory for node in topology.nodes.values()), default=0)
    for name, vm in topology.vms.items():
        size, place = exact_size(vm.memory), ("vms", name)
        if vm.memory > largest:
            yield (
                (*place, "memory"),
                f"VM {name!r} needs {size}, but the largest node has {exact_size(largest)}: make "
                "the VM smaller or a node larger",
            )
        if vm.node is not None and vm.node not in topology.nodes:
            hint = did_you_mean(vm.node, topology.nodes)
            yield (*place, "node"), f"VM {name!r} refers to unknown node {vm.node!r}: {hint}"
        yield from _check_guest(topology, name)
        if problem := check_combined_memory(vm.parsed_workload, vm.memory):
            yield (*place, "workload"), f"VM {name!r}: {problem.removesuffix('.')}"
        elif vm.parsed_workload.set_bytes > vm.memory - PAGE_BYTES:
            yield (
                (*place, "workload"),
                f"the working set of VM {name!r} does not fit in {size}, of which the guest "
                "reserves one page: choose a smaller set",
            )


def _check_node_memory(topology: "Topology") -> Iterator[Problem]:
    for name, node in topology.nodes.items():
        has = usable_bytes(node)
        for vm, needed in start_peaks(vms_with_memory(topology, name)):
            if needed > has:
                yield (
                    ("vms", vm, "memory"),
                    f"the VMs of node {name!r}, including {vm!r}, need {exact_size(needed)}, but "
                    f"it has {exact_size(has)}: move a VM or make the node larger",
                )
                break
