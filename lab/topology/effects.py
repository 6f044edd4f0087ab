"""What becomes of the keys of a topology that depend on others, and which have no effect."""

from collections.abc import Iterator

from lab.topology.topology import Topology
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.windows.personalities import Feature

MEMBER_KEYS = {"weight", "switch_types", "uplinks", *HOST_SETTINGS}
"""The keys of a node that are set through its cluster."""


def quorum_mode(topology: Topology) -> str | None:
    """Return the mode to ask for, or None to let the cluster choose.

    It would choose no witness for an odd number of nodes. A dynamic witness votes only while that
    makes the total odd, so it suits any number.
    """
    if topology.supports(Feature.DYNAMIC_WITNESS) and (mode := _mode_to_keep_witness(topology)):
        return mode
    return topology.quorum.mode


def _mode_to_keep_witness(topology: Topology) -> str | None:
    """Return the mode that uses the named witness, if the default mode would not."""
    quorum = topology.quorum
    if quorum.witness is None or quorum.mode is not None or len(topology.members) % 2 == 0:
        return None
    return "NodeAndFileShareMajority" if quorum.witness.disk is None else "NodeAndDiskMajority"


def unused_keys(topology: Topology) -> Iterator[str]:
    """Yield the cause and the remedy for each key that is valid, but has no effect."""
    if quorum_mode(topology) is None and (mode := _mode_to_keep_witness(topology)):
        yield (
            "quorum.witness has no effect: before 2012r2, an odd number of nodes gets "
            f"NodeMajority. To use the witness, add mode: {mode}"
        )
    for name, node in topology.nodes.items():
        if name in topology.members:
            continue
        for key in node.model_dump(include=MEMBER_KEYS, exclude_defaults=True):
            yield (
                f"nodes.{name}.{key} has no effect: the node has no Failover Clustering. Set it "
                "once the node has joined"
            )
