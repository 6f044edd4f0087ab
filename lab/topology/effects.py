"""What becomes of the keys of a topology that depend on others."""

from lab.topology.topology import Topology


def quorum_mode(topology: Topology) -> str | None:
    """Return the mode to ask for, or None to let the cluster choose.

    For an odd number of nodes it would choose no witness, although the topology names one.
    """
    quorum = topology.quorum
    if quorum.witness is None or quorum.mode is not None or len(topology.members) % 2 == 0:
        return quorum.mode
    return "NodeAndFileShareMajority" if quorum.witness.disk is None else "NodeAndDiskMajority"
