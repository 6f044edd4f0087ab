"""Request and response models for the cluster and its nodes."""

from typing import Annotated

from pydantic import ConfigDict, Field, RootModel

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import NODES_MAX, SETTINGS_MAX, Answered, Body, Name, Setting
from coordinator.membership.pauses import FailbackMode
from coordinator.quorum.io.schemas import MODES, WitnessBody
from protocol.api.nodes import LastValidation, WindowsRelease
from protocol.names import NodeState, QuorumMode
from protocol.windows.personalities import Personality

FORCE_DESCRIPTION = "true or false; true accepts nodes whose last validation failed"


class FormBody(Body):
    name: Name = Field(description="the cluster's name, 1 to 64 characters")
    nodes: Annotated[list[Name], Field(min_length=1, max_length=NODES_MAX)] = Field(
        description="a list of 1 to 64 names of nodes that belong to no cluster"
    )
    delay_s: float | None = Field(
        None, gt=0, le=60, description="seconds between heartbeats, above 0 and at most 60"
    )
    threshold: int | None = Field(
        None,
        ge=1,
        le=120,
        description="the number of missed heartbeats that marks a route down, 1 to 120",
    )
    mode: QuorumMode | None = Field(
        None, description=f"{MODES} (default: chosen to fit the nodes and the witness)"
    )
    witness: WitnessBody | None = Field(
        None, description="a witness: {name, kind, path}, or {kind: Cloud, account}"
    )
    personality: Personality | None = Field(
        None,
        description=f"{', '.join(personality.value for personality in Personality)}; "
        "default: the lab's",
    )
    force: bool = Field(False, description=FORCE_DESCRIPTION)
    address: Name | None = Field(
        None, description="the cluster's IPv4 address, on one of its networks, such as 10.0.1.50"
    )
    witness_number: int = Field(
        1, ge=1, le=256, description="N in a witness disk's name Cluster Disk N, 1 to 256"
    )


class JoinBody(Body):
    node: Name = Field(description="the name of a node that belongs to no cluster")
    force: bool = Field(False, description=FORCE_DESCRIPTION)


class PauseBody(Body):
    drain: bool = Field(False, description="true or false; true also migrates the node's VMs away")
    to: Name | None = Field(
        None, description="the name of the node to drain to (default: chosen for each group)"
    )
    force: bool = Field(
        False, description="true or false; true takes VMs offline if a drain cannot move them"
    )


class ResumeBody(Body):
    failback: FailbackMode = Field(
        FailbackMode.NONE,
        description="NoFailback, Immediate (drained groups return) or Policy (those return that "
        "allow failback)",
    )


class PropertiesBody(RootModel[dict[Name, Setting]]):
    """Cluster properties by their Windows names, such as {"SameSubnetDelay": 500}."""

    model_config = ConfigDict(strict=True, frozen=True)
    root: Annotated[dict[Name, Setting], Field(min_length=1, max_length=SETTINGS_MAX)]


class Membership(Answered):
    name: str
    state: NodeState
    validation: Annotated[LastValidation | None, DERIVED]


class Cluster(Answered):
    name: str
    id: str
    guid: str
    address: str = Field(description="of Cluster IP Address; nothing listens on it")
    state: str = Field(description="Running, Stopping or Stopped")
    personality: Personality | None
    strict: bool = Field(description="it follows Windows also where hvlab is otherwise lenient")
    features: list[str] = Field(description="what its personality has and 2008r2 lacks")
    release: Annotated[WindowsRelease, DERIVED]
    has_quorum: bool | None = Field(description="null if this coordinator does not know yet")
    nodes: list[Membership]


class ClusterNamed(Answered):
    cluster: str


class Property(Answered):
    name: str
    value: int | str
    default: int | str | None = None
    least: int | None = Field(None, description="the minimum; null if the property has no range")
    most: int | None = None
    unit: str = ""
    writable: bool = True
    meaning: str = ""
    in_effect: bool = Field(True, description="false if setting it changes no behaviour here")


class NodeNamed(Answered):
    node: str
    wait: bool = Field(False, description="of a pause: the personality waits for the drain")
    warnings: list[str] = Field([], description="of a start: what it did not achieve")


class VmsStopping(Answered):
    node: str
    remaining: list[str] = Field(description="the VMs still on any node that is shutting down")


class Cleared(Answered):
    node: str
    cleared: bool = Field(description="false if the node had no cluster configuration")
