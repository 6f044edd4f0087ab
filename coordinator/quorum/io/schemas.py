"""Request and response models for the quorum."""

from typing import Annotated

from pydantic import Field, ValidationInfo, field_validator, model_validator

from coordinator.io.api.models import NODES_MAX, PATH_CHARS_MAX, Answered, Body, Name, StartBody
from protocol.names import NodeState, QuorumMode, WitnessKind
from protocol.windows.cloud_witness import DEFAULT_ENDPOINT, witness_name
from protocol.windows.personalities import Personality

MODES = ", ".join(mode.value for mode in QuorumMode)
KINDS = " or ".join(kind.value for kind in WitnessKind)


class WitnessBody(Body):
    name: Name = Field("Witness", description="a name of 1 to 64 characters")
    kind: WitnessKind = Field(description=KINDS)
    path: Annotated[str, Field(min_length=1, max_length=PATH_CHARS_MAX)] | None = Field(
        None,
        validate_default=True,
        description="a folder that every node reaches by this path, such as /srv/witness, or a "
        "SAN disk, such as Cluster Disk 2; a cloud witness without it gets a folder of the lab",
    )
    account: str | None = Field(None, description="the storage account of a cloud witness")
    endpoint: str | None = Field(None, description=f"its endpoint (default: {DEFAULT_ENDPOINT})")

    @field_validator("path")
    @classmethod
    def _require_path(cls, path: str | None, info: ValidationInfo) -> str | None:
        if path is None and info.data.get("kind") is not WitnessKind.CLOUD:
            raise ValueError("it is missing")
        return path

    @model_validator(mode="after")
    def _check_kind(self) -> "WitnessBody":
        if self.kind is WitnessKind.CLOUD:
            witness_name(self.account or "", self.endpoint)
        elif self.account or self.endpoint:
            raise ValueError("only a cloud witness has an account and an endpoint")
        return self


class QuorumBody(Body):
    mode: QuorumMode = Field(description=MODES)
    witness: WitnessBody | None = Field(
        None,
        description="if the mode needs one: {name, kind, path}, or {kind: Cloud, account}",
    )


class ForceBody(StartBody):
    nodes: Annotated[list[Name], Field(min_length=1, max_length=NODES_MAX)] = Field(
        description="a list of 1 to 64 names of configured nodes on which the cluster is to run"
    )
    confirm: bool = Field(
        description="true or false; true confirms that no other node of the cluster is running "
        "anything"
    )


class WeightBody(Body):
    weight: int = Field(ge=0, le=1, description="the node's vote: 0 or 1")


class WitnessInStatus(Answered):
    name: str
    kind: WitnessKind
    state: str = Field(
        description="Held, Free, Contending, Other, Unreachable, Newer or Unknown, as reported "
        "by the reachable nodes"
    )
    holder: str | None = Field(description="the node that holds the witness vote")
    resource: str = Field(description="the name of its resource in the Cluster Group")


class Quorum(Answered):
    mode: str | None
    votes: int
    present: int
    needed: int
    has_quorum: bool
    known: bool = Field(
        description="false if this coordinator knows no leader, or has just been elected"
    )
    forced: bool = Field(
        description="an operator forced quorum, confirming that no other node is running"
    )
    may_fail: int = Field(description="how many more votes can be lost without losing quorum")
    witness: WitnessInStatus | None


class WitnessInFull(WitnessInStatus):
    path: str
    votes: int
    counted: bool


class Voter(Answered):
    name: str
    votes: int
    weight: int
    state: NodeState
    counted: bool = Field(description="the node's votes are included in `present`")
    witness: str | None = Field(description="the witness state as seen by this node")


class QuorumInFull(Quorum):
    witness: WitnessInFull | None
    outlook: str = Field(description="a sentence on how many failures the cluster can survive")
    personality: Personality | None
    index: int = Field(description="version of the vote configuration; incremented by each change")
    pending: bool = Field(description="a configuration change is not committed yet")
    nodes: list[Voter]
