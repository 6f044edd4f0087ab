"""What operators ask about validation: of nodes in a cluster, or before there is one."""

from dataclasses import dataclass

from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class ValidateNodes:
    """Test these nodes (Test-Cluster); a member of the cluster brings all others along. Without
    `nodes` it is all members, or all that wait for a cluster. `include` and `ignore` name tests and
    categories.
    """

    nodes: tuple[NodeName, ...] = ()
    include: tuple[str, ...] = ()
    ignore: tuple[str, ...] = ()
    report: str = ""
    """What the report is to be called; empty: by the time."""


@dataclass(frozen=True, slots=True)
class CancelValidation:
    validation: int


ValidationRequest = ValidateNodes | CancelValidation
