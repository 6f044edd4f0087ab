"""The quorum, coordinator and property sections of a topology, and the base class of all
sections.
"""

from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, ConfigDict, Field

from coordinator.io.api.fail_fast import FailFastModel
from lab.topology.marked_yaml import did_you_mean
from protocol.names import QuorumMode, WitnessKind
from protocol.windows.cloud_witness import DEFAULT_ENDPOINT, witness_name
from protocol.windows.personalities import Personality

COORDINATORS_MAX = 7
MODES = tuple(mode.value for mode in QuorumMode)
WITNESS_KINDS = {
    QuorumMode.NODE_AND_DISK.value: "disk",
    QuorumMode.NODE_AND_SHARE.value: "share",
    QuorumMode.DISK_ONLY.value: "disk",
}
"""The kind of witness that each mode requires. Other modes take none."""


class Part(FailFastModel):
    """A section of the file. It is immutable and rejects unknown keys."""

    model_config = ConfigDict(frozen=True, extra="forbid")


def _mode(value: object) -> object:
    if value not in MODES:
        raise ValueError(f"unknown quorum mode {value!r}: {did_you_mean(str(value), MODES)}")
    return value


def _witness_name(name: str) -> str:
    if not 1 <= len(name) <= 64 or not name.isprintable() or "/" in name or name.startswith("."):
        raise ValueError(
            f"invalid witness name {name!r}: use 1 to 64 printable characters, without / or a "
            "leading dot"
        )
    return name


Mode = Annotated[
    Literal["NodeMajority", "NodeAndDiskMajority", "NodeAndFileShareMajority", "DiskOnly"],
    BeforeValidator(_mode),
]
WitnessName = Annotated[str, AfterValidator(_witness_name)]


class WitnessPart(Part):
    """The quorum witness, a disk, a file share or a storage account.

    It is backed by a SAN LUN, or by a folder of the lab outside the nodes' folders.
    """

    disk: WitnessName | None = Field(
        default=None,
        description="Disk witness, which stores a copy of the cluster database. Uses the SAN LUN "
        "of this name, if there is one.",
    )
    share: WitnessName | None = Field(
        default=None,
        description="File share witness, which stores only the index of the cluster database.",
    )
    cloud: str | None = Field(
        default=None,
        description="Cloud witness, from 2016: the name of a storage account. It acts as a file "
        "share witness, and nothing is sent to the account.",
    )
    endpoint: str | None = Field(
        default=None, description=f"Endpoint of a cloud witness. Default: {DEFAULT_ENDPOINT}."
    )

    @property
    def kind(self) -> WitnessKind:
        if self.cloud is not None:
            return WitnessKind.CLOUD
        return WitnessKind.SHARE if self.disk is None else WitnessKind.DISK

    @property
    def name(self) -> str:
        """Raises ValueError for an invalid cloud witness."""
        if self.cloud is not None:
            return witness_name(self.cloud, self.endpoint)
        return self.disk or self.share or ""


class Quorum(Part):
    """The quorum configuration."""

    mode: Mode | None = Field(
        default=None, description="Quorum mode. Default: chosen to suit the nodes and the witness."
    )
    witness: WitnessPart | None = None


class Coordinator(Part):
    """A coordinator's networks and site."""

    networks: tuple[str, ...] | None = Field(
        default=None, description="Networks that it is attached to. Default: all."
    )
    site: str | None = Field(default=None, description="Site that it is at. Default: none.")


def _expand_count(value: object) -> object:
    """Expand a count into coordinators named c1, c2 and so on, each on all networks."""
    if isinstance(value, bool) or not isinstance(value, int):
        return value
    if not 1 <= value <= COORDINATORS_MAX:
        raise ValueError(f"there are {value} coordinators: a lab needs 1 to {COORDINATORS_MAX}")
    return {f"c{number}": {} for number in range(1, value + 1)}


CountOrMapping = BeforeValidator(
    _expand_count, json_schema_input_type=int | dict[str, Coordinator | None]
)


def check_property(name: str, value: Any, personality: str) -> str:
    """Return why the property cannot have this value, or "" if it can."""
    # Deferred: this loads much of the coordinator, which most topologies do not need.
    from coordinator.properties import PROPERTIES

    entry = PROPERTIES.get(name)
    if entry is None:
        return f"unknown property {name!r}: {did_you_mean(name, PROPERTIES)}"
    if not entry.writable:
        return f"{name} is read-only ({entry.description})"
    if entry.feature and not Personality(personality).supports(entry.feature):
        since = entry.feature.since.value
        return f"{name} requires {since} or later: set personality: {since}, or remove the property"
    if entry.choices and str(value).lower() not in entry.choices:
        return f"invalid {name} {value!r}: {did_you_mean(str(value), entry.choices)}"
    size = len(value) if entry.is_text and isinstance(value, str) else value
    least, most = entry.minimum or 0, entry.maximum or 0
    if isinstance(size, bool) or not isinstance(size, int) or not least <= size <= most:
        unit = f" {entry.unit}" if entry.unit else " characters" if entry.is_text else ""
        form = ", as a plain number" if entry.unit and isinstance(value, str) else ""
        return f"invalid {name} {value!r}: expected {least} to {most}{unit}{form}"
    return ""
