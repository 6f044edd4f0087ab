"""What is answered about clusters as a whole: their fields, as the API describes them."""

from pydantic import Field

from coordinator.io.api.schemas.response import Answered
from protocol.names import NodeState


class LastValidation(Answered):
    report: str = Field(description="its name")
    result: str


class Membership(Answered):
    name: str
    state: NodeState
    validation: LastValidation | None


class Cluster(Answered):
    name: str
    id: str
    has_quorum: bool
    nodes: list[Membership]


class ClusterNamed(Answered):
    cluster: str
