"""The topology file: what a lab is made of, checked before anything is started."""

import importlib.resources
import itertools
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any, Literal

import pydantic
import yaml
from pydantic import BeforeValidator, Field, WithJsonSchema

from lab.errors import TopologyError
from lab.faults.clock_control import CLOCK_DRIFT
from lab.topology.checks import check
from lab.topology.installation import BARE, Installed
from lab.topology.marked_yaml import MarkedYaml, Place, did_you_mean, dotted, read_yaml
from lab.topology.networks import (
    EACH,
    LISTED,
    Network,
    Nic,
    Nics,
    OfSite,
    Queue,
    Role,
    Site,
    Wire,
)
from lab.topology.parts import Coordinator, Counted, Part, Quorum, WitnessPart
from lab.topology.san import Chap, Lun, San, networks_of_san
from lab.topology.words import (
    ClockRate,
    Memory,
    Name,
    ProcessorName,
    Seconds,
    SwitchName,
    check_name,
)
from protocol import names
from protocol.processors import USUAL
from protocol.units import exact_size
from protocol.workload import format_workload, parse_workload

_WORKLOAD_SCHEMA = {"type": "string", "examples": ["idle", "hotspot:rate=50MB/s,set=64MiB"]}


def _workload(value: object) -> str:
    return format_workload(parse_workload(value if isinstance(value, str) else str(value)))


WorkloadText = Annotated[str, BeforeValidator(_workload), WithJsonSchema(_WORKLOAD_SCHEMA)]


def _empty_if_null(value: object) -> object:
    return {} if value is None else value


class Timing(Part):
    """The clocks that the cluster lives by."""

    delay: Seconds = Field(default=1.0, description="Between two heartbeats (SameSubnetDelay).")
    threshold: int = Field(
        default=5, ge=2, le=120, description="Missed beats that make a route down."
    )


class Node(Installed):
    """A node: its memory for VMs, its NICs, and how it is set up."""

    memory: Memory = Field(default=4 * 2**30, description="What its VMs may take together.")
    kept: Memory | None = Field(
        default=None, description="Of that: what it may keep of VMs that left; left out: nothing."
    )
    networks: Nics | None = Field(
        default=None,
        description="By name, or each with what is particular about it; left out: all networks.",
    )
    switches: tuple[SwitchName, ...] = Field(
        default=(), description="The virtual switches that VMs of this node may be on."
    )
    processor: ProcessorName | None = Field(
        default=None, description=f"What its guests are given; left out: {USUAL.name}."
    )
    clock: ClockRate | None = Field(
        default=None, description="How fast its clock runs, as 1.01; left out: as all others."
    )
    site: Name | None = Field(default=None, description="Where it stands; left out: nowhere.")


class Vm(Part):
    """A VM that is created once the cluster has formed."""

    memory: Memory
    node: Name | None = Field(default=None, description="Left out: the cluster places it.")
    workload: WorkloadText = Field(default="idle", description="What its guest does.")
    fill: Literal["random", "files", "text", "zero"] = Field(
        default="random", description="What its memory holds at first."
    )

    switch: SwitchName | None = Field(
        default=None, description="The virtual switch that it is on; left out: none."
    )
    compatible: bool = Field(
        default=False, description="Whether it uses only what all processors of a maker have."
    )

    @property
    def guest(self) -> names.Workload:
        return parse_workload(self.workload)


OfNode = Annotated[Node, BeforeValidator(_empty_if_null, json_schema_input_type=Node | None)]
OfCoordinator = Annotated[
    Coordinator, BeforeValidator(_empty_if_null, json_schema_input_type=Coordinator | None)
]
ONE_COORDINATOR = "coordinator"


class Topology(Part):
    """All that a lab is made of. Made by `parse_topology`, which also checks how its parts fit."""

    name: Name = Field(description="What the lab and its cluster are called.")
    timing: Timing = Timing()
    networks: Mapping[Name, Network]
    nodes: Mapping[Name, OfNode]
    sites: Mapping[Name, OfSite] = Field(
        default_factory=dict, description="Places, with a WAN between each and all others."
    )
    quorum: Quorum = Quorum()
    personality: Annotated[
        Literal["2008r2", "2012", "2012r2"],
        BeforeValidator(lambda word: str(word) if type(word) is int else word),
    ] = Field(default="2008r2", description="Static votes, or dynamic quorum.")
    properties: Mapping[str, int | str] = Field(
        default_factory=dict, description="Cluster properties by the names of the field."
    )
    store: Literal["sqlite", "etcd"] = Field(
        default="sqlite", description="Where the coordinators keep what they decide."
    )
    coordinator: Coordinator = Coordinator()
    coordinators: Annotated[Mapping[Name, OfCoordinator], Counted] = Field(
        default_factory=dict, description="Several, of which one leads: how many, or by name."
    )
    relay: bool = Field(
        default=False, description="Whether wires can be hurt on loopback, where nothing is shaped."
    )
    san: San | None = Field(default=None, description="Shared disks behind a real iSCSI target.")
    vms: Mapping[Name, Vm] = Field(default_factory=dict)
    policies: tuple[str, ...] = Field(
        default=(), description="Python files with migration policies, beside this file."
    )

    @property
    def clocks(self) -> names.Timing:
        """Where nodes have clocks of their own, leases allow for all that those may do."""
        usual = names.Timing(delay_s=self.timing.delay, threshold=self.timing.threshold)
        if all(node.clock is None for node in self.nodes.values()):
            return usual
        return replace(usual, drift_rate=CLOCK_DRIFT)

    @property
    def members(self) -> tuple[str, ...]:
        """The nodes that the lab's cluster is formed of: a node without the feature is left out."""
        return tuple(name for name, node in self.nodes.items() if node.installation.clustering)

    def networks_of(self, node: str) -> tuple[str, ...]:
        """The networks that `node` has NICs on, in the file's order of networks."""
        return self._ordered(self.nodes[node].networks)

    @property
    def all_coordinators(self) -> Mapping[str, Coordinator]:
        return self.coordinators or {ONE_COORDINATOR: self.coordinator}

    def networks_of_coordinator(self, name: str) -> tuple[str, ...]:
        return self._ordered(self.all_coordinators[name].networks)

    @property
    def networks_of_san(self) -> tuple[str, ...]:
        """The networks on which the san has a portal."""
        return networks_of_san(self)

    def _ordered(self, chosen: Collection[str] | None) -> tuple[str, ...]:
        return tuple(name for name in self.networks if chosen is None or name in chosen)

    def role(self, network: str) -> Role:
        """The role as given, or as a cluster of 2008 R2 sets it: clients come in by the gateway."""
        given = self.networks[network]
        return given.role or ("ClusterAndClient" if given.gateway else "Cluster")

    def metrics(self) -> dict[str, int]:
        """Each metric; automatic ones count by 100 from 1000, with a gateway from 10000."""
        metrics, automatic = {}, {False: 1000, True: 10000}
        for name, network in self.networks.items():
            if network.metric is not None:
                metrics[name] = network.metric
                continue
            metrics[name] = automatic[network.gateway]
            automatic[network.gateway] += 100
        return metrics

    def with_relay(self) -> "Topology":
        """The same lab with wires that can be hurt, also those that do nothing by themselves."""
        return self.model_copy(update={"relay": True})

    def with_clocks(self, rates: Mapping[str, float]) -> "Topology":
        """The same lab with nodes whose clocks run so fast."""
        nodes = {
            name: node.model_copy(update={"clock": rates[name]}) if name in rates else node
            for name, node in self.nodes.items()
        }
        return self.model_copy(update={"nodes": nodes})

    def with_bare_nodes(self) -> "Topology":
        """The same lab before anybody has set up its nodes, so without a cluster and its VMs."""
        nodes = {name: node.model_copy(update=BARE) for name, node in self.nodes.items()}
        return self.model_copy(update={"nodes": nodes, "vms": {}})

    def called(self, name: str) -> "Topology":
        """The same lab under another name; TopologyError if it may not be called so."""
        try:
            return self.model_copy(update={"name": check_name(name)})
        except ValueError as exc:
            raise TopologyError(str(exc)) from exc


def parse_topology(text: str, source: str = "topology") -> Topology:
    """Read a topology; TopologyError names line and remedy of the first thing that is off."""
    document = read_yaml(text, source)
    if not isinstance(document.data, dict):
        raise document.error((), "a topology is a mapping with the keys name, networks and nodes")
    try:
        topology = Topology.model_validate(document.data)
    except pydantic.ValidationError as exc:
        found = [_problem(error, document) for error in exc.errors(include_url=False)]
    else:
        found = list(check(topology))
    if found:
        raise document.error(*min(found, key=lambda problem: document.line(problem[0])))
    return topology


def load_topology(path: Path) -> Topology:
    """Read the topology file at `path`."""
    try:
        text = path.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as exc:
        reason = exc.strerror if isinstance(exc, OSError) else "it is not text in UTF-8"
        raise TopologyError(f"cannot read the topology {path}: {reason}") from exc
    topology = parse_topology(text, str(path))
    found = [str((path.parent / policy).resolve()) for policy in topology.policies]
    for policy in found:
        if not Path(policy).is_file():
            raise TopologyError(f"{path}: policies: there is no file {policy}")
    return topology.model_copy(update={"policies": tuple(found)})


def builtins() -> tuple[str, ...]:
    """The names of the topologies that come with hvlab."""
    folder = importlib.resources.files("lab") / "topologies"
    files = [file.name for file in folder.iterdir()]
    return tuple(sorted(name.removesuffix(".yaml") for name in files if name.endswith(".yaml")))


def builtin(name: str) -> Topology:
    """The topology of that name that comes with hvlab."""
    if name not in builtins():
        raise TopologyError(
            f"there is no topology {name!r}: give a file, or one of {', '.join(builtins())}"
        )
    return parse_topology(text_of(name), f"{name}.yaml")


def text_of(name: str) -> str:
    """The file of a topology that comes with hvlab."""
    file = importlib.resources.files("lab") / "topologies" / f"{name}.yaml"
    return file.read_text(encoding="utf-8")


def about(name: str) -> str:
    """The first sentence of that file, which says what it is for."""
    lines = itertools.takewhile(lambda line: line.startswith("#"), text_of(name).splitlines())
    words = " ".join(line.removeprefix("#").strip() for line in lines)
    return words.partition(". ")[0].removesuffix(".") + "."


def find_topology(name_or_path: str) -> Topology:
    """What `hvlab up` was given: a file if it looks like one or exists, else a built-in name."""
    path = Path(name_or_path)
    looks_like_file = path.suffix in (".yaml", ".yml") or "/" in name_or_path
    return load_topology(path) if looks_like_file or path.is_file() else builtin(name_or_path)


def dump_topology(topology: Topology) -> str:
    """The text that `parse_topology` reads back as the same topology."""
    data = topology.model_dump(mode="json", exclude_defaults=True)
    if "delay" in data.get("timing", {}):
        data["timing"]["delay"] = f"{topology.timing.delay:.6f}s"
    for part in (*data["nodes"].values(), *data.get("vms", {}).values()):
        for size in {"memory", "kept"} & part.keys():
            part[size] = exact_size(part[size])
    for lun in data.get("san", {}).get("luns", ()):
        lun["size"] = exact_size(lun["size"])
    return yaml.safe_dump(data, sort_keys=False)


def topology_schema() -> dict[str, Any]:
    """The JSON schema of the file, for editors; what it cannot say, `parse_topology` checks."""
    schema = Topology.model_json_schema()
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}


_PARTS: dict[Place, type[Part]] = {
    (): Topology,
    ("timing",): Timing,
    ("coordinator",): Coordinator,
    ("coordinators", "*"): Coordinator,
    ("quorum",): Quorum,
    ("quorum", "*"): WitnessPart,
    ("networks", "*"): Network,
    ("networks", "*", "classes", "*"): Queue,
    ("nodes", "*"): Node,
    ("nodes", "*", "networks", "*"): Nic,
    ("sites", "*"): Site,
    ("sites", "*", "wan"): Wire,
    ("vms", "*"): Vm,
    ("san",): San,
    ("san", "chap"): Chap,
    ("san", "luns", "*"): Lun,
}


def _keys_at(place: Place) -> list[str]:
    for pattern, part in _PARTS.items():
        if len(pattern) == len(place) and all(map(_fits, pattern, place)):
            return list(part.model_fields)
    raise AssertionError(f"no part of a topology is at {place}")


def _fits(pattern: str | int, word: str | int) -> bool:
    return pattern in ("*", word)


def _problem(error: Any, document: MarkedYaml) -> tuple[Place, str]:
    """Where pydantic found something off, and the sentence for it."""
    place: Place = tuple(part for part in error["loc"] if part not in ("[key]", EACH, LISTED))
    around, last = place[:-1], str(place[-1]) if place else ""
    where = dotted(place)
    match error["type"]:
        case "extra_forbidden":
            hint = did_you_mean(last, _keys_at(around))
            within = f" in {dotted(around)}" if around else ""
            return place, f"unknown key {last!r}{within}: {hint}"
        case "missing":
            return around, f"{dotted(around) or 'the file'} lacks the key {last!r}: add it"
        case "value_error":
            return place, f"{where}: {error['ctx']['error']}"
        case "literal_error":
            hint = did_you_mean(str(error["input"]), re.findall("'([^']+)'", error["msg"]))
            near = f": {hint}" if hint.startswith("did you mean") else ""
            return place, f"{where}: {error['msg'][0].lower()}{error['msg'][1:]}{near}"
        case "model_type" | "dict_type" | "mapping_type":
            return (
                place,
                f"{where} must hold keys with values, such as those in docs/reference/topology.md",
            )
        case _:
            return place, f"{where}: {error['msg'][0].lower()}{error['msg'][1:]}"
