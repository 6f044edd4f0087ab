"""Responses about groups and their resources."""

from typing import Annotated, TypedDict

from protocol.names import GroupState, ResourceState


class BasicResource(TypedDict):
    """The part of a resource that validation reads too."""

    name: str
    type: str
    state: Annotated[str, ResourceState]
    depends_on: list[str]
    group: str
    owner: str
    settings: Annotated[dict[str, int | str | list[str]], "by their Windows names"]
    possible_owners: list[str]
    restarts: Annotated[int, "in the current RestartPeriod"]
    reason: Annotated[str, "why it failed or is waiting"]


class ResourceDetails(TypedDict):
    guid: str
    core: Annotated[bool, "it is the cluster's name, address or witness"]
    move_pending: Annotated[bool, "it is the VM of a group whose move is pending"]
    maintenance: bool
    disk_id: str | None
    parameters: Annotated[dict[str, int | str], "its private properties"]
    wish: Annotated[str, "the desired state: on or off"]


class Resource(BasicResource, ResourceDetails):
    pass


class Refreshed(Resource):
    warnings: Annotated[list[str], "why a possible owner could not run the VM"]


class _GroupLine(TypedDict):
    name: str
    state: Annotated[str, GroupState]
    owner: str
    epoch: int


class GroupInStatus(_GroupLine):
    status_information: Annotated[
        list[str], "Windows' flags, such as Unmonitored or WaitingToStart"
    ]


class GroupMigration(TypedDict):
    attempt: int
    queued: bool


class _GroupFields(_GroupLine):
    settings: Annotated[dict[str, int | str | list[str]], "by their Windows names"]
    preferred_owners: list[str]
    reason: Annotated[str, "why it failed or is waiting"]
    moving_to: Annotated[str | None, "the node on which it starts after it has stopped"]
    wish: Annotated[str | None, "the desired state, on or off; null for a core group"]
    failovers: Annotated[int, "in the current FailoverPeriod"]
    failover_limit: int
    retry_at: Annotated[float | None, "when a failed group is retried"]


class BasicGroup(_GroupFields):
    """The part of a VM's group that validation reads too."""

    resources: list[BasicResource]


class Group(GroupInStatus, _GroupFields):
    guid: str
    type: Annotated[str, "VirtualMachine, Cluster or AvailableStorage"]
    core: Annotated[bool, "it is Cluster Group or Available Storage"]
    vm_guid: str | None
    migration: Annotated[GroupMigration | None, "its running or queued live migration"]
    move_pending: Annotated[
        bool, "its VM is live migrating, or waits its turn in a queue, drain or failback"
    ]
    resources: Annotated[list[Resource], "in the order in which they come online"]


class Moved(Group):
    """A group and the node to which it is moving."""

    node: str
    how: Annotated[
        str, "saved: resumes from its saved state; cold: boots again; at rest: was not running"
    ]
