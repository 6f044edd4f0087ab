"""The topology model and its parser. A topology is fully validated before anything is started."""

import itertools
import operator
import os
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any, Literal

import pydantic
import yaml
from pydantic import BeforeValidator, Field, WithJsonSchema, model_validator

from coordinator.io.api.setting_fields import topology_field, with_settings
from coordinator.vms.checkpoints.io.schemas import CheckpointName
from coordinator.vms.io.creation_schemas import Capabilities, CommandLine, Environment, Ports
from lab.common.errors import TopologyError
from lab.topology.checks import check
from lab.topology.condition import Condition, Difference
from lab.topology.hosts import Host
from lab.topology.installation import BARE, Installed, PersonalityName
from lab.topology.marked_yaml import FILE_BYTES_MAX, KeyPath, did_you_mean, dotted, read_yaml
from lab.topology.networks import (
    LIST_TAG,
    MAPPING_TAG,
    MigrationNetworks,
    Network,
    Nic,
    Nics,
    Queue,
    Role,
    Site,
    SiteEntry,
    Wire,
)
from lab.topology.parts import Coordinator, CountOrMapping, Part, Quorum, WitnessPart
from lab.topology.references import resolve_references
from lab.topology.roles import Clustered, Disk
from lab.topology.rules import AffinityRule, GroupSet
from lab.topology.san import Chap, Lun, San, networks_of_san
from lab.topology.uplinks import Uplink
from lab.topology.values import (
    CLOCK_DRIFT,
    ClockRate,
    DiskSize,
    Memory,
    Name,
    ProcessorName,
    Seconds,
    SwitchName,
    VmName,
    check_name,
)
from protocol import names
from protocol.checkpoints.tree import CHECKPOINTS_MAX
from protocol.io.packages import ACCELERATOR_VARIABLE, ROOT
from protocol.io.text_file import read_text_file
from protocol.processors import ACCELERATORS, DEFAULT_PROCESSOR, Accelerator
from protocol.suggestions import abridged, closest_match
from protocol.units import MB, check_size_unit, exact_size
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.drives import is_windows_path
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import GENERATED_SETTINGS
from protocol.windows.personalities import Feature, Personality
from protocol.workload import format_workload, parse_workload, resolve_trace

VM_FILE_KEYS = ("kernel", "initrd", "disk_image", "container_image", "iso")
_SIZE_KEYS = {"memory", "kept", "disk", "size"} | {
    setting.name for setting in GENERATED_SETTINGS if setting.kind is Kind.MEMORY
}
_WORKLOAD_SCHEMA = {"type": "string", "examples": ["idle", "hotspot:rate=50MB/s,set=64MiB"]}


def _workload(value: object) -> str:
    return format_workload(parse_workload(value if isinstance(value, str) else str(value)))


WorkloadText = Annotated[str, BeforeValidator(_workload), WithJsonSchema(_WORKLOAD_SCHEMA)]


def _empty_if_null(value: object) -> object:
    return {} if value is None else value


class Timing(Part):
    """The cluster's heartbeat timing."""

    delay: Seconds = Field(
        default=1.0, description="Interval between heartbeats (SameSubnetDelay)."
    )
    threshold: int = Field(
        default=5,
        ge=2,
        le=120,
        description="Missed heartbeats after which a route is down (SameSubnetThreshold). "
        "Default: the personality's, which is 5 in 2008r2.",
    )


@with_settings(HOST_SETTINGS.values(), topology_field)
class Node(Installed):
    """A node: its memory for VMs, its NICs and its operating system configuration."""

    memory: Memory = Field(
        default=4 * 2**30, description="Its memory. VMs may use all but memory_reserve_mb."
    )
    switch_types: dict[SwitchName, Literal["External", "Internal", "Private"]] = Field(
        default={}, description="Types of its virtual switches. Default: External."
    )
    uplinks: dict[SwitchName, Uplink] = Field(
        default={},
        description="The physical adapters of its external switches. Default: one each, on the "
        "network for clients.",
        exclude_if=operator.not_,
    )
    kept: Memory | None = Field(
        default=None,
        description="How much of that memory may cache images of VMs that migrated away. "
        "Default: none.",
    )
    networks: Nics | None = Field(
        default=None,
        description="Its networks, as a list of names or a mapping to NIC settings. Default: all "
        "networks.",
    )
    switches: tuple[SwitchName, ...] = Field(
        default=(), description="Virtual switches available to the node's VMs."
    )
    drives: tuple[Annotated[str, Field(pattern="^[D-Z]$")], ...] = Field(
        default=(),
        description="Letters of its further drives, from D to Z.",
        exclude_if=operator.not_,
    )
    processor: ProcessorName | None = Field(
        default=None,
        description=f"Processor model that its guests see. Default: {DEFAULT_PROCESSOR.name}.",
    )
    clock: ClockRate | None = Field(
        default=None,
        description="Rate of its clock relative to the host's, such as 1.01. Default: it uses "
        "the host's clock.",
    )
    site: Name | None = Field(default=None, description="Site that it is at. Default: none.")
    weight: Literal[0, 1] = Field(default=1, description="NodeWeight: 0 removes its quorum vote.")


@with_settings(ADAPTER_SETTINGS.values(), topology_field)
class Adapter(Part):
    """A network adapter of a VM."""


def _is_none(value: object) -> bool:
    """Keeps a newer key out of the dumped topology, of which an experiment's journal has a hash."""
    return value is None


@with_settings(GENERATED_SETTINGS, topology_field)
class Vm(Clustered):
    """A VM that is created once the cluster has formed."""

    memory: Memory
    node: Name | None = Field(
        default=None, description="Node to run on. Default: chosen automatically."
    )
    workload: WorkloadText = Field(default="idle", description="Guest workload.")
    fill: Literal["random", "files", "text", "zero"] = Field(
        default="random", description="Initial contents of its memory."
    )

    switch: SwitchName | None = Field(
        default=None, description="Virtual switch that it is connected to. Default: none."
    )
    adapters: tuple[Adapter, ...] | None = Field(
        default=None, description="Its network adapters, instead of `switch`. Default: one."
    )
    compatible: bool = Field(
        default=False,
        description="Processor compatibility mode: expose only features common to all of the "
        "vendor's processors.",
    )

    disk: DiskSize | None = Field(
        default=None,
        description="Size of a virtual disk. Default: that of disk_image, or no disk.",
    )
    local: bool = Field(
        default=False,
        description="Keep the VM and its disk on its node's local storage. It is then not highly "
        "available.",
    )
    disk_kind: Literal["fixed", "dynamic"] = Field(
        default="fixed", description="A dynamic disk takes space only as it is written."
    )
    parents: tuple[str, ...] = Field(
        default=(), description="Entries of vhds, of which it gets a differencing disk each."
    )
    iso: str | None = Field(
        default=None, description="ISO file for a DVD drive. Default: no DVD drive."
    )
    guest: Literal["synthetic", "linux"] = Field(
        default="synthetic", description="A synthetic workload, or Linux under QEMU."
    )
    kernel: str | None = Field(
        default=None, description="Kernel of a Linux guest. Default: the built-in image's."
    )
    initrd: str | None = Field(default=None, description="Initramfs of a Linux guest.")
    append: str | None = Field(default=None, description="Additional kernel arguments.")
    disk_image: str | None = Field(
        default=None, description="Raw image or fixed VHD with the initial content of its disk."
    )
    boot: Literal["kernel", "disk"] = Field(
        default="kernel", description="Boot a Linux guest from a kernel, or from its disk."
    )
    container_image: str | None = Field(
        default=None,
        description="A file from docker save or podman save, which a Linux guest runs.",
        exclude_if=_is_none,
    )
    env: Environment | None = Field(
        default=None, description="Additions to the image's environment.", exclude_if=_is_none
    )
    command: CommandLine | None = Field(
        default=None, description="Replaces the image's command.", exclude_if=_is_none
    )
    files: dict[str, str] | None = Field(
        default=None,
        description="Files to put into the image: each path there, with a file of this machine.",
        exclude_if=_is_none,
    )
    cap_add: Capabilities | None = Field(
        default=None,
        description="Further capabilities for the image's program, such as NET_ADMIN.",
        exclude_if=_is_none,
    )
    ports: Ports | None = Field(
        default=None,
        description="A Linux guest's TCP ports. Default: those that its image exposes.",
        exclude_if=_is_none,
    )
    checkpoints: tuple[CheckpointName, ...] = Field(
        default=(),
        max_length=CHECKPOINTS_MAX,
        description="Names of checkpoints to take, one after the other, once it runs.",
    )

    @model_validator(mode="before")
    @classmethod
    def _run_image_in_linux(cls, given: Any) -> Any:
        has_image = isinstance(given, dict) and given.get("container_image")
        return {"guest": "linux", **given} if has_image else given

    @property
    def first_disk_key(self) -> str | None:
        """The key that gives it a disk at its creation."""
        keys = ("disk", "disk_image", "container_image")
        return next((key for key in keys if getattr(self, key)), None)

    @property
    def has_fixed_image_disk(self) -> bool:
        """A container image's default disk is dynamic, unless `disk_kind` says otherwise."""
        is_asked = self.disk_kind == "fixed" and "disk_kind" in self.model_fields_set
        return is_asked and self.first_disk_key == "container_image"

    @property
    def parsed_workload(self) -> names.Workload:
        return parse_workload(self.workload)

    @property
    def needs_linux_image(self) -> bool:
        return self.guest == "linux" and self.boot == "kernel" and not self.kernel


class Vhd(Part):
    """A detached virtual disk that is created before the VMs."""

    size: DiskSize
    kind: Literal["fixed", "dynamic"] = Field(
        default="fixed", description="A dynamic disk takes space only as it is written."
    )


NodeEntry = Annotated[Node, BeforeValidator(_empty_if_null, json_schema_input_type=Node | None)]
CoordinatorEntry = Annotated[
    Coordinator, BeforeValidator(_empty_if_null, json_schema_input_type=Coordinator | None)
]
DEFAULT_COORDINATOR = "coordinator"


class Topology(Part):
    """The description of a lab.

    Create it with `parse_topology`, which also runs the cross-field checks.
    """

    name: Name = Field(description="Name of the lab and its cluster.")
    timing: Timing = Timing()
    networks: Mapping[Name, Network]
    nodes: Mapping[Name, NodeEntry]
    sites: Mapping[Name, SiteEntry] = Field(
        default_factory=dict, description="Sites, each with a WAN link to all others."
    )
    migration_networks: MigrationNetworks = MigrationNetworks()
    quorum: Quorum = Quorum()
    personality: PersonalityName = Field(
        default="2008r2", description="Windows Server version to emulate."
    )
    strict: bool = Field(
        default=False,
        description="Behave as that version also where hvlab is otherwise lenient.",
        exclude_if=operator.not_,  # an experiment's journal has a hash of the dumped topology
    )
    properties: Mapping[str, int | str] = Field(
        default_factory=dict, description="Cluster properties, by their Windows names."
    )
    store: Literal["sqlite", "etcd"] = Field(
        default="sqlite", description="Backend of the cluster database."
    )
    coordinator: Coordinator = Coordinator()
    coordinators: Annotated[Mapping[Name, CoordinatorEntry], CountOrMapping] = Field(
        default_factory=dict,
        description="Several coordinators, one of which leads: a count, or a mapping by name.",
    )
    accelerator: Accelerator | None = Field(
        default=None,
        description="How Linux guests run: emulated (tcg), or under KVM. Default: "
        f"${ACCELERATOR_VARIABLE}, or else tcg.",
        exclude_if=_is_none,
    )
    relay: bool = Field(
        default=False,
        description="Route unshaped loopback networks through the relay too, so that faults can "
        "be injected.",
    )
    userfaultfd: bool = Field(
        default=False,
        description="In containers, give the nodes /dev/userfaultfd, which post-copy needs.",
        exclude_if=operator.not_,
    )
    winrm: bool = Field(
        default=False,
        description="Give each node a WinRM endpoint on loopback: a shell with the rights of the "
        "lab's owner.",
    )
    san: San | None = Field(
        default=None, description="Shared disks, served by a real iSCSI target."
    )
    vhds: Mapping[str, Vhd] = Field(
        default_factory=dict, description="Virtual disks, by paths such as Volume1/base.vhd."
    )
    isos: Mapping[str, tuple[Name, ...] | None] = Field(
        default_factory=dict,
        description="ISO files on drive C:, each with the nodes that have it. Default: all nodes.",
    )
    vms: Mapping[VmName, Vm] = Field(default_factory=dict)
    affinity_rules: Mapping[VmName, AffinityRule] = Field(default_factory=dict)
    group_sets: Mapping[VmName, GroupSet] = Field(default_factory=dict)
    policies: tuple[str, ...] = Field(
        default=(), description="Python files with migration policies, relative to this file."
    )
    hosts: Mapping[Name, Host] = Field(
        default_factory=dict,
        description="The machines of a cluster that spans several, for hvlab hosts init. hvlab up "
        "ignores them.",
    )
    condition: Condition = Field(
        default=Condition(), exclude_if=lambda condition: condition == Condition()
    )
    not_carried_over: tuple[Difference, ...] = Field(
        default=(),
        description="How the topology differs from the cluster that it was imported from.",
        exclude_if=operator.not_,
    )

    @model_validator(mode="after")
    def _default_threshold(self) -> "Topology":
        """Take the personality's heartbeat threshold, unless the file names one."""
        if "threshold" not in self.timing.model_fields_set:
            threshold = Personality(self.personality).heartbeat_threshold
            if threshold != self.timing.threshold:
                self.__dict__["timing"] = self.timing.model_copy(update={"threshold": threshold})
        return self

    @property
    def clocks(self) -> names.Timing:
        """The cluster's timing.

        If any node has its own clock, leases allow for the maximum drift.
        """
        base = names.Timing(delay_s=self.timing.delay, threshold=self.timing.threshold)
        if all(node.clock is None for node in self.nodes.values()):
            return base
        return replace(base, drift_rate=CLOCK_DRIFT)

    def supports(self, feature: Feature) -> bool:
        return Personality(self.personality).supports(feature, strict=self.strict)

    @property
    def members(self) -> tuple[str, ...]:
        """The initial cluster members: the nodes that have the Failover Clustering feature."""
        return tuple(name for name, node in self.nodes.items() if node.installation.clustering)

    @property
    def members_up(self) -> tuple[str, ...]:
        """The members that are not down. Some may be paused."""
        return tuple(node for node in self.members if node not in self.condition.down)

    def networks_of(self, node: str) -> tuple[str, ...]:
        """Return the networks on which `node` has a NIC, in file order."""
        return self._ordered(self.nodes[node].networks)

    @property
    def all_coordinators(self) -> Mapping[str, Coordinator]:
        return self.coordinators or {DEFAULT_COORDINATOR: self.coordinator}

    def networks_of_coordinator(self, name: str) -> tuple[str, ...]:
        return self._ordered(self.all_coordinators[name].networks)

    @property
    def networks_of_san(self) -> tuple[str, ...]:
        """The networks on which the SAN has a portal."""
        return networks_of_san(self)

    def _ordered(self, chosen: Collection[str] | None) -> tuple[str, ...]:
        return tuple(name for name in self.networks if chosen is None or name in chosen)

    def role(self, network: str) -> Role:
        """Return the configured role, or the 2008 R2 default: a network with a gateway also carries
        clients.
        """
        given = self.networks[network]
        return given.role or ("ClusterAndClient" if given.gateway else "Cluster")

    def metrics(self) -> dict[str, int]:
        """Return each network's metric.

        Automatic ones step by 100 from 1000, or from 10000 with a gateway.
        """
        metrics, automatic = {}, {False: 1000, True: 10000}
        for name, network in self.networks.items():
            if network.metric is not None:
                metrics[name] = network.metric
                continue
            metrics[name] = automatic[network.gateway]
            automatic[network.gateway] += 100
        return metrics

    def with_relay(self) -> "Topology":
        """Return a copy in which faults can be injected into all links, including unshaped ones."""
        return self.model_copy(update={"relay": True})

    def with_accelerator_of(self, environ: Mapping[str, str]) -> "Topology":
        """Return a copy with the environment's accelerator, unless the topology names one.

        Raises TopologyError if that is invalid.
        """
        wanted = environ.get(ACCELERATOR_VARIABLE, "").strip().lower() or "tcg"
        if wanted not in ACCELERATORS:
            raise TopologyError(f"{ACCELERATOR_VARIABLE} is {wanted!r}: set it to tcg or kvm")
        if self.accelerator or wanted == "tcg":
            return self
        return self.model_copy(update={"accelerator": wanted})

    def with_strict(self, is_strict: bool = True) -> "Topology":
        """Return a copy that describes a strict lab, or a lenient one."""
        return self.model_copy(update={"strict": is_strict})

    def with_winrm(self, enabled: bool) -> "Topology":
        """Return a copy whose nodes have WinRM endpoints, or have none."""
        return self.model_copy(update={"winrm": enabled})

    def with_clocks(self, rates: Mapping[str, float]) -> "Topology":
        """Return a copy in which the given nodes' clocks run at these rates."""
        nodes = {
            name: node.model_copy(update={"clock": rates[name]}) if name in rates else node
            for name, node in self.nodes.items()
        }
        return self.model_copy(update={"nodes": nodes})

    def with_bare_nodes(self) -> "Topology":
        """Return a copy with unconfigured nodes, and therefore without a cluster or VMs."""
        nodes = {name: node.model_copy(update=BARE) for name, node in self.nodes.items()}
        rules: dict[str, Any] = {"affinity_rules": {}, "group_sets": {}, "condition": Condition()}
        return self.model_copy(update={**rules, "nodes": nodes, "vhds": {}, "vms": {}})

    def with_name(self, name: str) -> "Topology":
        """Return a copy with another name. Raises TopologyError if the name is invalid."""
        try:
            return self.model_copy(update={"name": check_name(name)})
        except ValueError as exc:
            raise TopologyError(str(exc)) from exc


def parse_topology(
    text: str, source: str = "topology", *, personality: str | None = None, is_typed: bool = False
) -> Topology:
    """Parse and validate a topology, as if it named `personality` if that is given.

    If a user has typed it, a small size needs a unit. Earlier releases stored some without one.
    Raises TopologyError with the line and remedy of the first problem.
    """
    document = read_yaml(text, source)
    if not isinstance(document.data, dict):
        raise document.error(
            (), "a topology must be a mapping with the keys name, networks and nodes"
        )
    if personality is not None:
        document.data["personality"] = personality
    resolve_references(document.data)
    try:
        topology = Topology.model_validate(document.data)
    except pydantic.ValidationError as exc:
        errors = exc.errors(include_url=False)
        first = min(errors, key=lambda error: document.line(_place(error)))
        raise document.error(*_problem(_misspelling_of(first, errors) or first)) from None
    for place, part, key in _sizes(document.data) if is_typed else ():
        try:
            check_size_unit(part[key])
        except ValueError as exc:
            raise document.error((*place, key), f"{dotted((*place, key))}: {exc}") from None
    if problems := list(check(topology)):
        raise document.error(*min(problems, key=lambda problem: document.line(problem[0])))
    return topology


def _sizes(data: Mapping[str, Any]) -> Iterator[tuple[KeyPath, dict[str, Any], str]]:
    """Yield the place, the section and the key of each size in a valid topology's plain data."""
    parts: dict[KeyPath, dict[str, Any]] = {}
    for section in ("nodes", "vms", "vhds"):
        for name, entry in data.get(section, {}).items():
            parts[section, name] = entry or {}
            for index, disk in enumerate(parts[section, name].get("disks", ())):
                parts[section, name, "disks", index] = disk
    for place, part in parts.items():
        yield from ((place, part, key) for key in list(part) if key in _SIZE_KEYS)


def find_problems(data: Mapping[str, Any]) -> list[tuple[KeyPath, str]]:
    """Return the places and messages of the first problems in a topology's plain data."""
    try:
        return list(check(Topology.model_validate(data)))
    except pydantic.ValidationError as exc:
        return [_problem(error) for error in exc.errors(include_url=False)]


def load_topology(
    path: Path, *, personality: str | None = None, is_typed: bool = False
) -> Topology:
    """Load the topology file at `path` and resolve the paths of the files that it names."""
    try:
        text = read_text_file(path, FILE_BYTES_MAX)
    except OSError as exc:
        raise TopologyError(f"cannot read the topology {path}: {exc.strerror}") from exc
    topology = parse_topology(text, str(path), personality=personality, is_typed=is_typed)
    policy_paths = [str((path.parent / policy).resolve()) for policy in topology.policies]
    for policy in policy_paths:
        if not Path(policy).is_file():
            raise TopologyError(f"{path}: policies: file not found: {policy}")
    vms = {name: _resolve_files(vm, path) for name, vm in topology.vms.items()}
    return topology.model_copy(update={"policies": tuple(policy_paths), "vms": vms})


def load_stored_topology(path: Path, *, personality: str | None = None) -> Topology:
    """Load the topology that a lab was started from, optionally with another personality.

    The stored file spells out its personality's default heartbeat threshold, which must give way
    to the default of the other personality.
    """
    stored = load_topology(path)
    if personality is None:
        return stored
    changed = load_topology(path, personality=personality)
    threshold = stored.timing.threshold
    if threshold == Personality(stored.personality).heartbeat_threshold:
        threshold = Personality(changed.personality).heartbeat_threshold
    timing = changed.timing.model_copy(update={"threshold": threshold})
    return changed.model_copy(update={"timing": timing})


def _resolve_files(vm: Vm, topology_path: Path) -> Vm:
    """Make the paths of a VM's files absolute. They are relative to the topology file."""
    resolved: dict[str, object] = {"workload": resolve_trace(vm.workload, topology_path.parent)}
    for key in VM_FILE_KEYS:
        if (given := getattr(vm, key)) and not is_windows_path(given):
            resolved[key] = _absolute(given, topology_path)
    if vm.files:
        resolved["files"] = {at: _absolute(file, topology_path) for at, file in vm.files.items()}
    return vm.model_copy(update=resolved)


def _absolute(given: str, topology_path: Path) -> str:
    file = topology_path.parent / os.path.expanduser(given)  # noqa: PTH111 - Path's may raise
    return os.path.abspath(file)  # noqa: PTH100 - a link must stay a link


def builtin_names() -> tuple[str, ...]:
    """Return the names of the built-in topologies."""
    folder = ROOT / "lab/topologies"
    files = [file.name for file in folder.iterdir()]
    return tuple(sorted(name.removesuffix(".yaml") for name in files if name.endswith(".yaml")))


def builtin(name: str, *, personality: str | None = None) -> Topology:
    """Load a built-in topology."""
    if name not in builtin_names():
        raise TopologyError(
            f"unknown topology {name!r}: expected a file or one of {', '.join(builtin_names())}"
        )
    return parse_topology(builtin_text(name), f"{name}.yaml", personality=personality)


def builtin_text(name: str) -> str:
    """Return the YAML text of a built-in topology."""
    file = ROOT / "lab/topologies" / f"{name}.yaml"
    return file.read_text(encoding="utf-8")


def builtin_summary(name: str) -> str:
    """Return the first sentence of a built-in topology's opening comment."""
    lines = itertools.takewhile(lambda line: line.startswith("#"), builtin_text(name).splitlines())
    comment = " ".join(line.removeprefix("#").strip() for line in lines)
    return comment.partition(". ")[0].removesuffix(".") + "."


def find_topology(
    name_or_path: str, folder: Path = Path(), *, personality: str | None = None
) -> Topology:
    """Load a file if the argument looks like a path or exists, and otherwise a built-in
    topology. A path is relative to `folder`.
    """
    path = folder / name_or_path
    looks_like_file = path.suffix in (".yaml", ".yml") or "/" in name_or_path
    if looks_like_file or path.is_file():
        return load_topology(path, personality=personality, is_typed=True)
    return builtin(name_or_path, personality=personality)


def dump_topology(topology: Topology) -> str:
    """Return YAML that `parse_topology` reads back as the same topology."""
    data = topology_data(topology)
    for _, part, key in _sizes(data):
        if str(part[key]).isdigit() and 0 < int(part[key]) < MB:
            part[key] = f"{part[key]}B"
    return yaml.safe_dump(data, sort_keys=False)


def topology_data(topology: Topology) -> dict[str, Any]:
    """Return the content of the topology's file, without defaults."""
    data = topology.model_dump(mode="json", exclude_defaults=True)
    if topology.timing.threshold != Personality(topology.personality).heartbeat_threshold:
        data.setdefault("timing", {})["threshold"] = topology.timing.threshold
    if "delay" in data.get("timing", {}):
        data["timing"]["delay"] = f"{topology.timing.delay:.6f}s"
    for name, vm in topology.vms.items():
        if vm.has_fixed_image_disk:
            data["vms"][name]["disk_kind"] = vm.disk_kind
    for part in (*data["nodes"].values(), *data.get("vms", {}).values()):
        for size in {"memory", "kept", "disk"} & part.keys():
            part[size] = exact_size(part[size])
    for lun in data.get("san", {}).get("luns", ()):
        lun["size"] = exact_size(lun["size"])
    return data


def topology_schema() -> dict[str, Any]:
    """Return the file's JSON Schema, for editors.

    `parse_topology` checks what the schema cannot express.
    """
    schema = Topology.model_json_schema()
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}


_PARTS: dict[KeyPath, type[Part]] = {
    (): Topology,
    ("timing",): Timing,
    ("coordinator",): Coordinator,
    ("coordinators", "*"): Coordinator,
    ("migration_networks",): MigrationNetworks,
    ("quorum",): Quorum,
    ("quorum", "*"): WitnessPart,
    ("networks", "*"): Network,
    ("networks", "*", "classes", "*"): Queue,
    ("nodes", "*"): Node,
    ("nodes", "*", "networks", "*"): Nic,
    ("nodes", "*", "uplinks", "*"): Uplink,
    ("sites", "*"): Site,
    ("sites", "*", "wan"): Wire,
    ("vms", "*"): Vm,
    ("vms", "*", "adapters", "*"): Adapter,
    ("vms", "*", "disks", "*"): Disk,
    ("vhds", "*"): Vhd,
    ("affinity_rules", "*"): AffinityRule,
    ("group_sets", "*"): GroupSet,
    ("hosts", "*"): Host,
    ("condition",): Condition,
    ("not_carried_over", "*"): Difference,
    ("san",): San,
    ("san", "chap"): Chap,
    ("san", "luns", "*"): Lun,
}


def _keys_at(place: KeyPath) -> list[str]:
    for pattern, part in _PARTS.items():
        if len(pattern) == len(place) and all(map(_matches, pattern, place)):
            return list(part.model_fields)
    raise AssertionError(f"no part of a topology is at {place}")


def _matches(pattern: str | int, word: str | int) -> bool:
    return pattern in ("*", word)


def _place(error: Any) -> KeyPath:
    return tuple(part for part in error["loc"] if part not in ("[key]", MAPPING_TAG, LIST_TAG))


def _misspelling_of(error: Any, errors: list[Any]) -> Any:
    """Return the error about an unknown key, if that is why `error` misses a key."""
    if error["type"] != "missing":
        return None
    *parent, key = _place(error)
    unknown = {
        str(_place(other)[-1]): other
        for other in errors
        if other["type"] == "extra_forbidden" and list(_place(other)[:-1]) == parent
    }
    return unknown.get(closest_match(str(key), list(unknown)) or "")


def _problem(error: Any) -> tuple[KeyPath, str]:
    """Convert a pydantic error into a location and a message."""
    place = _place(error)
    parent, last = place[:-1], str(place[-1]) if place else ""
    where = dotted(place)
    match error["type"]:
        case "extra_forbidden":
            hint = did_you_mean(last, _keys_at(parent))
            within = f" in {dotted(parent)}" if parent else ""
            return place, f"unknown key {last!r}{within}: {hint}"
        case "missing":
            return parent, f"missing key {last!r} in {dotted(parent) or 'the file'}: add it"
        case "value_error":
            return place, f"{where}: {abridged(str(error['ctx']['error']))}"
        case "literal_error":
            closest = closest_match(str(error["input"]), re.findall("'([^']+)'", error["msg"]))
            near = f": did you mean {closest!r}?" if closest else ""
            return place, f"{where}: {error['msg'][0].lower()}{error['msg'][1:]}{near}"
        case "string_type" if isinstance(error["input"], (bool, int, float)):
            return place, f"{where}: YAML does not read this value as a string: quote it"
        case "model_type" | "dict_type" | "mapping_type":
            return (
                place,
                f"{where} must be a mapping of keys to values: see docs/reference/topology.md",
            )
        case _:
            return place, f"{where}: {error['msg'][0].lower()}{error['msg'][1:]}"
