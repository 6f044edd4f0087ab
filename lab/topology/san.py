"""The `san` section of a topology: one iSCSI SAN and its LUNs."""

import itertools
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import BeforeValidator, Field, WithJsonSchema

from lab.topology.constants import SAN as SAN
from lab.topology.marked_yaml import KeyPath, did_you_mean
from lab.topology.parts import Part
from lab.topology.values import check_name
from protocol.disks import VOLUME_CHARS_MAX, WITNESS_BYTES_MIN
from protocol.naming import same_name
from protocol.units import SIZE_SCHEMA_PATTERN, exact_size, parse_size

if TYPE_CHECKING:
    from lab.topology.topology import Topology

STAND_IN_LUN = "stand-in"
"""The LUN on which an import puts the files that are on no shared volume of the real cluster."""

FOLDER_PATTERN = rf"[A-Za-z0-9][A-Za-z0-9_.-]{{0,{VOLUME_CHARS_MAX - 1}}}"
LUNS_MAX = 256
LUN_BLOCK_BYTES = 4096
LUN_BYTES_MIN = 2**20
SECRET_CHARS = range(12, 257)
"""RFC 7143 requires CHAP secrets of at least 96 bits."""

LUN_SIZE_SCHEMA = {
    "anyOf": [
        {"type": "string", "pattern": SIZE_SCHEMA_PATTERN},
        {"type": "integer", "minimum": LUN_BYTES_MIN},
    ],
    "examples": ["1GiB", "64MiB"],
}


def _size(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise ValueError(
            f"invalid size {value!r}: expected a value such as 1GiB, 512MiB or 4194304 (bytes)"
        )
    size_bytes = parse_size(str(value), LUN_BLOCK_BYTES)
    if size_bytes < LUN_BYTES_MIN or size_bytes % LUN_BLOCK_BYTES:
        raise ValueError(
            f"invalid LUN size of {size_bytes} bytes: expected a multiple of {LUN_BLOCK_BYTES} "
            f"that is at least {exact_size(LUN_BYTES_MIN)}, such as 1GiB"
        )
    return size_bytes


class Lun(Part):
    """A disk that all nodes can see."""

    name: str = Field(description="Name of the LUN, and of its file in the SAN's state folder.")
    size: Annotated[int, BeforeValidator(_size), WithJsonSchema(LUN_SIZE_SCHEMA)]
    use: Literal["available", "disk", "volume"] = Field(
        default="available",
        description="available: not added to the cluster. disk: added to Available Storage. "
        "volume: made a Cluster Shared Volume.",
    )
    folder: str | None = Field(
        default=None, description="A volume's name in ClusterStorage. Default: VolumeN."
    )


class Chap(Part):
    """The CHAP credentials with which initiators authenticate."""

    name: str = Field(min_length=1, max_length=128)
    secret: str = Field(repr=False)


class San(Part):
    """An iSCSI target, with one portal on each of its networks."""

    networks: tuple[str, ...] | None = Field(
        default=None,
        description="Networks that have a portal. Default: those with role None or, if there are "
        "none, all networks.",
    )
    site: str | None = Field(default=None, description="Site that it is at. Default: none.")
    luns: tuple[Lun, ...] = Field(description="The LUNs, numbered from 0 in this order.")
    chap: Chap | None = Field(
        default=None, description="CHAP credentials. Default: no authentication."
    )
    bus: Literal["iSCSI", "SAS", "Fibre Channel"] = Field(
        default="iSCSI",
        description="How the disks are attached. Only iSCSI depends on networks. The others "
        "need the loopback fabric or the simulation.",
        exclude_if=lambda bus: bus == "iSCSI",
    )

    @property
    def needs_network(self) -> bool:
        return self.bus == "iSCSI"


def networks_of_san(topology: "Topology") -> tuple[str, ...]:
    """Return the networks on which the SAN has a portal, in file order; empty without a SAN."""
    if topology.san is None:
        return ()
    wanted = topology.san.networks
    if wanted is None:
        dedicated = tuple(name for name in topology.networks if topology.role(name) == "None")
        wanted = dedicated or tuple(topology.networks)
    return tuple(name for name in topology.networks if name in wanted)


def witness_lun(topology: "Topology") -> Lun | None:
    """Return the disk witness's LUN, or None if there is no witness or it is a folder."""
    witness, san = topology.quorum.witness, topology.san
    if witness is None or witness.disk is None or san is None:
        return None
    if topology.condition.witness_failed:  # a folder can fail by itself, and one LUN cannot
        return None
    return next((lun for lun in san.luns if lun.name == witness.disk), None)


def volume_names(topology: "Topology") -> dict[str, str]:
    """Return the name of each shared volume, by the name of its LUN."""
    names: dict[str, str] = {}
    for lun in topology.san.luns if topology.san else ():
        if lun.use == "volume":
            taken = {name.lower() for name in names.values()}
            number = next(n for n in itertools.count(1) if f"volume{n}" not in taken)
            names[lun.name] = lun.folder or f"Volume{number}"
    return names


def check_san(topology: "Topology") -> Iterator[tuple[KeyPath, str]]:
    san = topology.san
    if san is None:
        return
    yield from _check_networks(topology, san)
    if not 1 <= len(san.luns) <= LUNS_MAX:
        yield ("san", "luns"), f"there are {len(san.luns)} LUNs: a SAN needs 1 to {LUNS_MAX}"
        return
    for index, lun in enumerate(san.luns):
        place: KeyPath = ("san", "luns", index)
        if problem := _check_lun_name(lun.name):
            yield (*place, "name"), problem
        if any(same_name(lun.name, other.name) for other in san.luns[:index]):
            yield place, f"duplicate LUN name {lun.name!r}: choose another"
        if lun.folder is not None and (problem := _check_folder(topology, lun, lun.folder)):
            yield (*place, "folder"), problem
    yield from _check_witness(topology)
    if san.chap is not None and len(san.chap.secret.encode()) not in SECRET_CHARS:
        least, most = SECRET_CHARS[0], SECRET_CHARS[-1]
        yield ("san", "chap", "secret"), f"a CHAP secret must have {least} to {most} bytes"


def _check_folder(topology: "Topology", lun: Lun, folder: str) -> str:
    if lun.use != "volume":
        return f"LUN {lun.name!r} has a folder but is no volume: add use: volume"
    if not re.fullmatch(FOLDER_PATTERN, folder):
        return (
            f"invalid folder {folder!r}: use 1 to {VOLUME_CHARS_MAX} of a-z, A-Z, 0-9, _, . and -"
        )
    if sum(same_name(folder, other) for other in volume_names(topology).values()) > 1:
        return f"two volumes are named {folder!r}: choose another folder"
    return ""


def _check_witness(topology: "Topology") -> Iterator[tuple[KeyPath, str]]:
    lun, place = witness_lun(topology), ("quorum", "witness", "disk")
    if lun is None:
        return
    if lun.use != "available":
        yield (
            place,
            f"LUN {lun.name!r} is already used as a {lun.use}: the witness needs a dedicated LUN",
        )
    elif lun.size < WITNESS_BYTES_MIN:
        least = exact_size(WITNESS_BYTES_MIN)
        yield place, f"LUN {lun.name!r} is too small for a witness, which needs {least}"


def _check_lun_name(name: str) -> str:
    try:
        check_name(name)
    except ValueError as exc:
        return str(exc).replace("invalid name", "invalid LUN name", 1)
    return ""


def _check_networks(topology: "Topology", san: San) -> Iterator[tuple[KeyPath, str]]:
    for index, name in enumerate(san.networks or ()):
        if name not in topology.networks:
            hint = did_you_mean(name, topology.networks)
            yield ("san", "networks", index), f"the SAN refers to unknown network {name!r}: {hint}"
            return
    if san.networks is not None and not san.networks:
        yield (
            ("san", "networks"),
            "the SAN has no portal: list at least one network, or omit the key",
        )
