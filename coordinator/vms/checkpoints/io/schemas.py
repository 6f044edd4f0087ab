"""Requests and responses for checkpoints."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.models import Answered, Body, Query
from protocol.checkpoints.tree import NAME_CHARS_MAX

CheckpointName = Annotated[
    str,
    Field(
        min_length=1,
        max_length=NAME_CHARS_MAX,
        pattern=r"^[^\x00-\x1f\x7f]*[^\s\x00-\x1f\x7f][^\x00-\x1f\x7f]*$",
    ),
]
NAME_DESCRIPTION = f"1 to {NAME_CHARS_MAX} printable characters, such as before upgrade"


class CreateCheckpointBody(Body):
    name: CheckpointName | None = Field(None, description=NAME_DESCRIPTION)
    memory: bool | None = Field(
        None,
        description="true or false (default: as the VM's checkpoint type says). With false, the "
        "disks of a running guest are as after a power cut",
    )


class RenameCheckpointBody(Body):
    name: CheckpointName = Field(description=NAME_DESCRIPTION)


class DeleteCheckpointQuery(Query):
    subtree: bool = Field(False, description="true or false; true also deletes its descendants")


class CheckpointJobAsked(Answered):
    vm: str
    job: int = Field(description="its number, to follow in GET /vms/{vm}/checkpoints")


class Checkpoint(Answered):
    id: str
    name: str
    parent: str | None = Field(description="the id of its parent")
    created_at: float
    has_memory: bool
    memory_bytes: int
    processor_count: int
    disks: list[str] = Field(description="the frozen file of each disk, as Windows shows it")


class CheckpointJob(Answered):
    job: int
    kind: Literal["create", "apply", "rename", "delete", "export", "merge"]
    checkpoint: str | None = Field(description="the id of its subject")
    reason: str = Field(description="why it failed; empty if it has not")
    partly_done: bool = Field(description="whether it failed after a change, which `reason` names")


class CheckpointTree(Answered):
    vm: str
    checkpoints: list[Checkpoint] = Field(description="oldest first")
    current: str | None = Field(description="the id of the parent of the VM's present state")
    merge_pending: bool = Field(description="whether disks of deleted checkpoints are still there")
    problem: str | None = Field(description="why the last merge, or reading of the tree, failed")
    job: CheckpointJob | None = Field(description="the open job")
    last_job: CheckpointJob | None = Field(description="the last request that has ended")
