"""The cmdlets about members, their votes, and who may own what."""

import ipaddress
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from cli import clusters
from cli.errors import RequestRefused
from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.changing import WAIT, Deed, awaited, is_in, named
from cli.powershell.cmdlets import ASKING, Call, Cmdlet
from cli.powershell.kinds import GROUP, NODE, RESOURCE, row_of
from cli.powershell.looking import CLUSTER, cluster_of, quorum
from cli.powershell.values import Failure, Record, text
from cli.session import Data

T = TypeVar("T")
MODES = ("NodeMajority", "NodeAndDiskMajority", "NodeAndFileShareMajority", "DiskOnly")


async def set_quorum(call: Call, received: list[Any]) -> None:
    """Exactly one mode; all but the first name their witness."""
    session = call.session
    modes = [mode for mode in MODES if call.get(mode)]
    if len(modes) != 1:
        raise Failure(f"say one of -{', -'.join(MODES)}")
    body: Data = {"mode": modes[0]}
    if modes[0] != "NodeMajority":
        kind = "FileShare" if modes[0] == "NodeAndFileShareMajority" else "Disk"
        body["witness"] = {"kind": kind, "path": call.get(modes[0])}
    await session.api.put("/quorum", body)
    await awaited(session, "/quorum", lambda now: not now["pending"], None)
    await call.out(await quorum(session.api))


async def set_owners(call: Call, received: list[Any]) -> None:
    """Of a group the preferred ones, the first before the others; of a resource the possible."""
    api = call.session.api
    kind = RESOURCE if call.get("Resource") else GROUP
    name = call.get("Resource") or call.get("Group")
    for item in received:
        if isinstance(item, Record) and item.kind in (GROUP.name, RESOURCE.name):
            kind, name = (GROUP if item.kind == GROUP.name else RESOURCE), text(item)
    if name is None:
        raise Failure("say -Group or -Resource")
    setting = "PreferredOwners" if kind is GROUP else "PossibleOwners"
    row = await row_of(api, kind, name)
    body = {"settings": {setting: call.get("Owners")}}
    await api.patch(path(kind.where, row["name"]), body)


async def add_node(call: Call, received: list[Any]) -> None:
    session = call.session

    async def do(name: str) -> None:
        if await decided(call, lambda force: clusters.join(session, name, force)) is None:
            return
        warn(call, await session.api.get("/cluster"), name)
        await call.out(NODE.record(session.api, await session.api.get(path("nodes", name))))

    await call.each(call.get("Name"), do)


async def remove_node(call: Call, received: list[Any]) -> None:
    """What cannot be taken back wants to be said, since a script cannot be asked."""
    session = call.session

    async def do(name: str) -> None:
        if await call.agreed(f"{name} would leave the cluster for good"):
            await session.api.delete(path("nodes", name))

    await call.each(await named(call, NODE, received), do)


async def start_node(call: Call, received: list[Any]) -> None:
    """With -FixQuorum also where there is no quorum, which two sides must not do at once."""
    api, names = call.session.api, await named(call, NODE, received)
    if call.get("FixQuorum") and not (await api.get("/quorum"))["has_quorum"]:
        await force(call, names)
    else:
        await START.run(call, received)
    if call.get("IgnorePersistentState"):
        for name in names:
            if (await row_of(api, NODE, name))["paused"]:
                await api.post(path("nodes", name, "resume"))


async def force(call: Call, names: Sequence[str]) -> None:
    """These nodes run on their own votes."""
    session = call.session
    risk = "another node of the cluster that runs now would run its VMs a second time"
    if not await call.agreed(f"{', '.join(names)} would run without a quorum, and {risk}"):
        return
    await session.api.post("/quorum/force", {"nodes": names, "oath": True})
    for name in names:
        where = path("nodes", name)
        row = await awaited(session, where, lambda now: now["state"] != "Down", call.get("Wait"))
        await call.out(NODE.record(session.api, row))


async def decided(call: Call, ask: Callable[[bool], Awaitable[T]]) -> T | None:
    """What comes of `ask(force)`. Nodes whose last validation has failed are taken only by who says
    so; None where a person does not.
    """
    try:
        return await ask(bool(call.get("Force")))
    except RequestRefused as exc:
        if exc.code != clusters.VALIDATION_FAILED:
            raise
        return await ask(True) if await call.agreed(str(exc).rstrip(".")) else None


def warn(call: Call, cluster: Data, only: str | None = None) -> None:
    if warning := clusters.validation_warning(cluster, only):
        call.runner.outside.tell(f"WARNING: {warning}")


def check_addresses(call: Call) -> None:
    """In the field a cluster has an address of its own on each network that is not ignored."""
    try:
        fixed = [ipaddress.ip_address(one) for one in call.get("StaticAddress") or ()]
        for one in call.get("IgnoreNetwork") or ():
            ipaddress.ip_network(one, strict=False)
    except ValueError as exc:
        raise Failure(f"{exc}: an address is like 10.0.0.5, a network like 10.0.0.0/24") from None
    if fixed:
        said = f"{call.get('Name')} has no address of its own: it is reached at its API."
        call.runner.outside.tell(f"WARNING: {said}")


async def new_cluster(call: Call, received: list[Any]) -> None:
    """Without -Node of all nodes that wait for one."""
    session, name, nodes = call.session, call.get("Name"), call.get("Node") or ()
    mode = MODES[0] if call.get("NoStorage") else None
    check_addresses(call)
    made = await decided(call, lambda force: clusters.form(session, name, nodes, force, mode))
    if made is not None:
        warn(call, await made.api.get("/cluster"))
        found = await cluster_of(made)
        found.cluster = name
        await call.out(found)


async def remove_cluster(call: Call, received: list[Any]) -> None:
    """With all that keeps it but its groups. There is no directory that had to be cleaned up."""
    name = text(await cluster_of(call.session))
    if await call.agreed(f"the cluster {name} would be gone for good"):
        await clusters.remove(call.session)


async def remove_group(call: Call, received: list[Any]) -> None:
    """A group here is a VM: without it nothing would be left."""
    session = call.session

    async def do(name: str) -> None:
        remedy, what = "-RemoveResources -Force", f"{name} would be deleted with its VM and files"
        if not call.get("RemoveResources"):
            raise Failure(f"{what}: say {remedy} if that is meant")
        row = await row_of(session.api, GROUP, name)
        if await call.agreed(what, remedy):
            await session.api.delete(path("vms", row["name"]))

    await call.each(await named(call, GROUP, received), do)


START = Deed(
    name="Start-ClusterNode",
    summary="Starts the cluster service of nodes; with -FixQuorum they run without a quorum.",
    kind=NODE,
    verb="start",
    done=is_in("Up", "Paused"),
)
NODE_NAME = Parameter("Name", "texts", 1, names="node")

CMDLETS = (
    Cmdlet(
        "New-Cluster",
        "Forms a cluster of nodes that have none.",
        new_cluster,
        (
            *(Parameter("Name", position=1, required=True), Parameter("Node", "texts")),
            *(Parameter("StaticAddress", "texts"), Parameter("IgnoreNetwork", "texts")),
            *(Parameter("NoStorage", "switch"), Parameter("Force", "switch")),
        ),
        examples=("New-Cluster C1 -Node node1,node2",),
    ),
    Cmdlet(
        "Remove-Cluster",
        "Removes a cluster without groups; its nodes belong to none then.",
        remove_cluster,
        (
            *(Parameter("Cluster", position=1, names="cluster"), Parameter("CleanupAD", "switch")),
            *ASKING,
        ),
        examples=("Get-Cluster C2 | Remove-Cluster -Force",),
    ),
    Cmdlet(
        "Remove-ClusterGroup",
        "Deletes groups with their VMs, which must be off.",
        remove_group,
        (
            Parameter("Name", "texts", 1, names="group"),
            *(Parameter("RemoveResources", "switch"), *ASKING, CLUSTER),
        ),
        examples=("Remove-ClusterGroup sql01 -RemoveResources -Force",),
    ),
    Cmdlet(
        "Set-ClusterQuorum",
        "Says whose votes count, and which witness has one.",
        set_quorum,
        (Parameter(MODES[0], "switch"), *(Parameter(mode) for mode in MODES[1:]), CLUSTER),
        examples=('Set-ClusterQuorum -NodeAndDiskMajority "Cluster Disk 2"',),
    ),
    Cmdlet(
        "Set-ClusterOwnerNode",
        "Says which nodes a group prefers, or which a resource may be on.",
        set_owners,
        (
            Parameter("Owners", "texts", 1, required=True, names="node"),
            *(Parameter("Group", names="group"), Parameter("Resource", names="resource"), CLUSTER),
        ),
        examples=("Set-ClusterOwnerNode -Group sql01 -Owners node1,node2",),
    ),
    Cmdlet(
        START.name,
        START.summary,
        start_node,
        (
            *(NODE_NAME, Parameter("FixQuorum", "switch", aliases=("fq",))),
            *(Parameter("IgnorePersistentState", "switch"), WAIT, *ASKING, CLUSTER),
        ),
        examples=("Start-ClusterNode node1", "Start-ClusterNode node1 -FixQuorum -Force"),
    ),
    Cmdlet(
        "Add-ClusterNode",
        "Lets nodes join the cluster.",
        add_node,
        (
            *(Parameter("Name", "texts", 1, required=True), Parameter("Force", "switch")),
            CLUSTER,
        ),
        examples=("Add-ClusterNode node5",),
    ),
    Cmdlet(
        "Remove-ClusterNode",
        "Removes nodes and their votes from the cluster for good.",
        remove_node,
        (NODE_NAME, WAIT, *ASKING, CLUSTER),
        examples=("Remove-ClusterNode node5 -Force",),
    ),
)
