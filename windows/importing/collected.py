"""Reads the JSON that `collect.ps1` writes, also as Windows PowerShell may have rewritten it."""

import importlib.resources
import re
from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Annotated, Any, TypeVar

import pydantic
from pydantic import AfterValidator, BeforeValidator, ConfigDict, Field, model_validator
from pydantic.alias_generators import to_pascal

from coordinator.io.api.fail_fast import FailFastModel
from lab.common.errors import TopologyError
from lab.topology.marked_yaml import dotted
from protocol.io.text_file import read_text_file
from protocol.json_text import parse_json
from protocol.naming import escape_controls
from protocol.units import MIB

FORMAT, VERSION = "hvlab-cluster", 1
FILE_BYTES_MAX = 64 * MIB
INVALID_ITEMS_MAX = 1000
"""A file with more invalid VMs, volumes and ISOs is refused."""

REMEDY = "run the script of hvlab topology collector, and import the file that it writes"

ENUMS: Mapping[str, Mapping[int, str]] = {
    "NodeState": dict(enumerate(("Up", "Down", "Paused", "Joining"))),
    "ResourceState": {2: "Online", 3: "Offline", 4: "Failed"},
    "NetworkState": dict(enumerate(("Unavailable", "Down", "Partitioned", "Up"))),
    "BusType": {6: "Fibre Channel", 8: "RAID", 9: "iSCSI", 10: "SAS"},
    "VMState": {2: "Running", 3: "Off", 6: "Saved", 9: "Paused"},
    "QuorumType": {1: "Majority", 2: "DiskOnly"},
    "Role": {0: "None", 1: "Cluster", 3: "ClusterAndClient"},
    "SwitchType": dict(enumerate(("Private", "Internal", "External"))),
    "VhdType": {2: "Fixed", 3: "Dynamic", 4: "Differencing"},
    "RuleType": {
        1: "SameFaultDomain",
        2: "SameNode",
        3: "DifferentFaultDomain",
        4: "DifferentNode",
    },
    "StartupDelayTrigger": {1: "Delay", 2: "Online"},
    "AutomaticCriticalErrorAction": {0: "None", 1: "Pause"},
    "AutomaticStartAction": {2: "Nothing", 3: "StartIfRunning", 4: "Start"},
    "AutomaticStopAction": {2: "TurnOff", 3: "Save", 4: "ShutDown"},
    "CheckpointType": {2: "Disabled", 3: "Production", 4: "ProductionOnly", 5: "Standard"},
    "VirtualMachineMigrationAuthenticationType": {0: "CredSSP", 1: "Kerberos"},
    "VirtualMachineMigrationPerformanceOption": {0: "TCPIP", 1: "Compression", 2: "SMB"},
}
"""The words for the numbers of Windows' enums."""


def collector_script() -> str:
    return (importlib.resources.files(__package__) / "collect.ps1").read_text(encoding="ascii")


def as_word(enum: str, value: object) -> Any:
    """Return the word that a number or another spelling stands for, or else `value`."""
    pairs = ENUMS.get(enum, {}).items()
    text = str(value).lower().strip()
    return next((word for number, word in pairs if text in (str(number), word.lower())), value)


def as_list(value: object) -> list[Any]:
    """Undo PowerShell's forms of a list: its only item, or `{"value": [...], "Count": n}`."""
    if isinstance(value, dict) and value.keys() == {"value", "Count"}:
        value = value["value"]
    return [
        element
        for element in (value if isinstance(value, list) else [value])
        if element is not None
    ]


def _as_date(value: object) -> object:
    """Accept a time too: in ISO 8601, or as `/Date(ms)/`, which Get-Date wraps in an object."""
    value = value.get("value") if isinstance(value, dict) else value
    if match := re.fullmatch(r"/Date\((\d{1,14})([+-]\d{4})?\)/", str(value)):
        return datetime.fromtimestamp(int(match[1]) / 1000, UTC).date()
    return value[:10] if isinstance(value, str) else value


def _with_numbers(settings: dict[str, Any]) -> dict[str, Any]:
    """Read `"12"` and `12.0` as 12, except in a version."""

    def is_number(name: str, value: object) -> bool:
        return name != "Version" and bool(re.fullmatch(r"-?\d{1,19}(\.0)?", str(value)))

    return {
        name: int(str(value).removesuffix(".0")) if is_number(name, value) else value
        for name, value in settings.items()
    }


def _word(enum: str) -> BeforeValidator:
    return BeforeValidator(lambda value: as_word(enum, value))


_Item = TypeVar("_Item")
Many = Annotated[tuple[_Item, ...], BeforeValidator(as_list), Field(default=())]
Bytes = Annotated[int, Field(gt=0, le=2**53)]
Name = Annotated[str, Field(min_length=1, max_length=1024)]
Settings = Annotated[dict[str, Any], AfterValidator(_with_numbers), Field(default={})]
"""Properties by their Windows names. Each is checked when it is carried over."""


class Record(FailFastModel):
    """An object of the file. A null is the same as a missing field."""

    model_config = ConfigDict(
        alias_generator=to_pascal, extra="allow", frozen=True, coerce_numbers_to_str=True
    )

    @model_validator(mode="before")
    @classmethod
    def _without_nulls(cls, data: object) -> object:
        if not isinstance(data, dict):
            return data
        return {key: value for key, value in data.items() if value is not None}

    def unknown_fields(self) -> Iterator[str]:
        """Yield the path of each field that this version does not know, without list indexes."""
        yield from self.model_extra or ()
        for name, field in type(self).model_fields.items():
            value = getattr(self, name)
            for part in value if isinstance(value, tuple) else (value,):
                if isinstance(part, Record):
                    yield from (f"{field.alias}.{inner}" for inner in part.unknown_fields())


class Witness(Record):
    resource_type: Name
    state: Annotated[str, _word("ResourceState")] = "Online"


class Network(Record):
    name: Name
    subnet: str = ""
    role: Annotated[str, _word("Role")]
    metric: int | None = None
    state: Annotated[str, _word("NetworkState")] = ""
    nodes: Many[Name]
    failed_nodes: Many[Name]
    """The nodes whose interface is Failed or Unreachable."""


class Switch(Record):
    name: Name
    switch_type: Annotated[str, _word("SwitchType")] = "External"
    connected_adapters: int = 0
    """The physical adapters that are Up. Older collectors do not say."""

    networks: Many[Name]
    """The cluster networks that the node reaches through the switch."""


class MigrationNetwork(Record):
    subnet: Name
    priority: int = 0


class Node(Record):
    name: Name
    id: int
    state: Annotated[str, _word("NodeState")] = "Up"
    version: str = Field(pattern=r"^\d{1,9}\.\d{1,9}\.\d{1,9}$")
    node_weight: int = 1
    memory_capacity: Bytes | None = None
    processor: str = ""
    logical_processor_count: int = 0
    settings: Settings
    switches: Many[Switch]
    migration_networks: Many[MigrationNetwork]
    site: str = ""
    iscsi_networks: Many[Name]


class Volume(Record):
    name: Name
    size: int = Field(default=0, ge=0, le=2**53)


class Disk(Record):
    size: Bytes
    vhd_type: Annotated[str, _word("VhdType")]
    volume: str = ""
    location: str = ""
    """Without a volume: Local, Share or ClusterDisk. Older collectors do not say."""


class Adapter(Record):
    switch_name: str = ""
    cluster_monitored: bool = True
    access_vlan_id: int = 0


class Vm(Record):
    name: Name
    node: Name
    state: Annotated[str, _word("VMState")]
    memory_startup: Bytes
    memory_assigned: int = Field(default=0, ge=0, le=2**53)
    volume: str = ""
    location: str = ""
    settings: Settings
    disks: Many[Disk]
    adapters: Many[Adapter]
    isos: Many[Name]
    extras: Many[Name]
    group_name: str = ""
    group: Settings
    resource: Settings
    configuration: Settings


class Iso(Record):
    path: Name
    nodes: Many[Name]


class AffinityRule(Record):
    name: Name
    rule_type: Annotated[str, _word("RuleType")]
    groups: Many[Name]
    enabled: bool = True
    soft_anti_affinity: bool = False


class GroupSet(Record):
    name: Name
    group_names: Many[Name]
    provider_names: Many[Name]
    startup_delay_trigger: Annotated[str, _word("StartupDelayTrigger")]
    startup_count: int
    startup_delay: int
    is_global: bool = False


class Other(Record):
    name: Name
    type: str


class Problem(Record):
    subject: str
    reason: str


class Cluster(Record):
    format: str
    version: int
    collected_on: Annotated[date | None, BeforeValidator(_as_date)] = None
    name: Name
    cluster_functional_level: int | None = None
    properties: Settings
    preferred_site: str = ""
    quorum_type: Annotated[str, _word("QuorumType")]
    witness: Witness | None = None
    networks: Annotated[tuple[Network, ...], BeforeValidator(as_list), Field(min_length=1)]
    migration_network_order: Many[Name]
    migration_exclude_networks: Many[Name]
    nodes: Annotated[tuple[Node, ...], BeforeValidator(as_list), Field(min_length=1)]
    volumes: Many[Volume]
    bus_types: Many[Annotated[str, _word("BusType")]]
    vms: Annotated[Many[Vm], Field(alias="VMs")]
    isos: Many[Iso]
    affinity_rules: Many[AffinityRule]
    group_sets: Many[GroupSet]
    others: Many[Other]
    problems: Many[Problem]


def load_collected(path: Path) -> Cluster:
    """Read a collected file. Raises TopologyError with the place and remedy of its first fault."""
    try:
        data = parse_json(read_text_file(path, FILE_BYTES_MAX))
    except OSError as exc:
        raise TopologyError(f"cannot read {path}: {exc.strerror}") from exc
    except ValueError as exc:
        raise TopologyError(f"{path}: invalid JSON: {exc}: {REMEDY}") from exc
    if not isinstance(data, dict) or data.get("Format") != FORMAT:
        raise TopologyError(f"{path} is not a collected cluster: {REMEDY}")
    if str(data.get("Version")).removesuffix(".0") != str(VERSION):
        raise TopologyError(
            f"{path} has format version {data.get('Version')!r:.20}, and this hvlab reads version "
            f"{VERSION}: {REMEDY}"
        )
    try:
        return Cluster.model_validate(_without_invalid_items(data))
    except pydantic.ValidationError as exc:
        raise TopologyError(f"{path}: {_describe(exc)}: correct it, or collect again") from exc


def _without_invalid_items(data: dict[str, Any]) -> dict[str, Any]:
    """Turn each invalid VM, volume and ISO into one of the file's problems."""
    valid: dict[str, list[Record]] = {}
    problems: list[dict[str, str]] = []
    for key, model in (("VMs", Vm), ("Volumes", Volume), ("Isos", Iso)):
        valid[key] = []
        for index, item in enumerate(as_list(data.get(key))):
            try:
                valid[key].append(model.model_validate(item))
            except pydantic.ValidationError as exc:
                name = item.get("Name", "") if isinstance(item, dict) else ""
                subject = f"{key}[{index}] {name!s:.100}".strip()
                problems.append({"Subject": subject, "Reason": _describe(exc)})
            if len(problems) > INVALID_ITEMS_MAX:
                return data
    return {**data, **valid, "Problems": [*as_list(data.get("Problems")), *problems]}


def _describe(exc: pydantic.ValidationError) -> str:
    error = exc.errors()[0]
    place = escape_controls(dotted(error["loc"]))
    actual = "" if error["type"] == "missing" else f", not {error['input']!r:.60}"
    return f"{place}: {error['msg'][0].lower()}{error['msg'][1:]}{actual}"
