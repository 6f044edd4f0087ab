"""Witness validation: the kind must match the mode, and the location must survive node loss."""

from collections.abc import Collection

from coordinator.quorum.assignment import WITNESS_KIND_BY_MODE
from coordinator.requests import Declined
from coordinator.storage.disks import quorum_disk
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.disks import witness_disk
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, QuorumMode, Witness, WitnessKind
from protocol.windows.personalities import Feature, Personality

CSV_FOLDER = "clusterstorage"
"""Name of the folder that contains all cluster shared volumes, in lower case."""

KIND_LABELS = {
    WitnessKind.DISK: "a disk witness",
    WitnessKind.SHARE: "a file share witness",
    WitnessKind.CLOUD: "a cloud witness",
}


def check_mode(mode: QuorumMode, witness: Witness | None) -> Declined | None:
    """Return why `mode` cannot be combined with `witness`, or None."""
    required = WITNESS_KIND_BY_MODE[mode]
    if required is None and witness is not None:
        message = (
            f"{mode.value} does not use a witness: omit {witness.name}, or choose a mode that "
            "uses one."
        )
    elif required is not None and witness is None:
        message = f"{mode.value} requires {KIND_LABELS[required]}: specify its name and folder."
    elif required is not None and witness is not None and not _fits(witness.kind, required):
        message = (
            f"{mode.value} requires {KIND_LABELS[required]}, but {witness.name} is "
            f"{KIND_LABELS[witness.kind]}: specify a witness of that kind, or choose the matching "
            "mode."
        )
    else:
        return None
    return Declined(ErrorCode.BAD_WITNESS, message)


def _fits(kind: WitnessKind, required: WitnessKind) -> bool:
    return (WitnessKind.SHARE if kind is WitnessKind.CLOUD else kind) is required


def check_supported(witness: Witness | None, personality: Personality) -> Declined | None:
    """Decline a cloud witness that the personality lacks, or that has no path."""
    if witness is None or witness.kind is not WitnessKind.CLOUD:
        return None
    if problem := personality.missing(Feature.CLOUD_WITNESS):
        return Declined(ErrorCode.PERSONALITY, f"{problem}.")
    if witness.path:
        return None
    command = advise(
        "quorum set", "NodeAndFileShareMajority", cloud_account="ACCOUNT", witness="FOLDER"
    )
    message = (
        "A folder stands in for the storage account, and the coordinator cannot create one "
        f"that all nodes reach: give its path (`{command}`)."
    )
    return Declined(ErrorCode.BAD_WITNESS, message, is_lab_limit=True)


def check_location(
    state: CoreState, witness: Witness, nodes: Collection[NodeName]
) -> Declined | None:
    """Decline an invalid witness path, or one on a shared volume or on one of `nodes`."""
    if not (witness.name + witness.path).isprintable():
        message = (
            f"Invalid witness {witness.name!r} at {witness.path!r}: remove the control characters."
        )
        return Declined(ErrorCode.BAD_WITNESS, message)
    if witness.name and witness_disk(witness.path) is not None:
        return quorum_disk.check_witness_disk(state, witness)
    parts = _parts(witness.path)
    if not witness.name or not parts or not witness.path.startswith(("/", "\\\\")):
        message = (
            "A witness needs a name and either the absolute path of a folder that every node can "
            "reach, such as /share/witness, or the name of a SAN disk."
        )
    elif ".." in parts:
        message = (
            f"The witness path {witness.path} refers to a parent folder: specify it without '..'."
        )
    elif CSV_FOLDER in parts:
        message = (
            f"{witness.path} is on a cluster shared volume, which itself depends on quorum: put "
            "the witness on a dedicated disk (5928)."
        )
    elif node := _hosting_node(state, witness.path, nodes):
        message = (
            f"{witness.path} is on node {node} of this cluster, so its vote would be lost with "
            "that node: use a server outside the cluster (5938)."
        )
    elif any(parts[: len(own)] == own for own in map(_parts, state.config.node_folders) if own):
        message = (
            f"{witness.path} is in a folder that belongs to one node of this cluster, so its vote "
            "would be lost with that node: use a separate location (5938)."
        )
    elif witness.path.startswith("\\"):
        message = (
            f"The nodes cannot reach {witness.path}, because they have no SMB client: name a "
            "folder that they all reach, or use Set-ClusterQuorum in hvlab shell on the lab's "
            "machine, where a folder stands in for the share."
        )
        return Declined(ErrorCode.BAD_WITNESS, message, is_lab_limit=True)
    else:
        return None
    return Declined(ErrorCode.BAD_WITNESS, message)


def _parts(path: str) -> list[str]:
    return [part.lower() for part in path.replace("\\", "/").split("/") if part not in ("", ".")]


def _hosting_node(state: CoreState, path: str, nodes: Collection[NodeName]) -> NodeName | None:
    """Return the node that hosts a UNC path, matched by short name, full name or address."""
    if not path.replace("\\", "/").startswith("//"):
        return None
    host = _parts(path)[0]
    for node in nodes:
        agent = state.agents.by_node(node)
        addresses = () if agent is None else agent.hello.endpoint.addresses
        if host.split(".")[0] == node.lower() or host in {address for _, address in addresses}:
            return node
    return None
