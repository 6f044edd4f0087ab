"""The cmdlets that look at the cluster and change nothing."""

from typing import Any

from cli.powershell.binding import Parameter
from cli.powershell.choosing import fitting
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.kinds import (
    DISK,
    GROUP,
    KINDS,
    NETWORK,
    NODE,
    RESOURCE,
    TYPE,
    VOLUME,
    Kind,
    alike,
    resource_id,
    row_of,
    type_named,
)
from cli.powershell.operators import like
from cli.powershell.values import Failure, Names, Record, text
from cli.session import Api, Data, Session
from protocol.naming import resolve

CLUSTER = Parameter("Cluster", names="cluster")


async def cluster_of(session: Session) -> Record:
    """The cluster of this session."""
    api = session.api
    if (await api.get("/status"))["cluster"] is None:
        raise Failure("no cluster is formed here yet")
    rows: list[Data] = await api.get("/cluster/properties")
    made = Record("Cluster", Names([(row["name"], row["value"]) for row in rows]), ("Name",))

    async def write(name: str, value: Any) -> None:
        wanted = alike(made.fields.get(name), value)
        await api.patch("/cluster/properties", {made.fields.spelled(name): wanted})

    made.write = write
    return made


async def get_cluster(call: Call, received: list[Any]) -> None:
    """That of the session, or those of the lab with such a name."""
    session = call.session
    for name in await fitting(session, call.get("Name") or ("*" if call.get("Domain") else ".")):
        found = await cluster_of(session.for_cluster(name) if name else session)
        found.cluster = name
        await call.out(found)


async def get(call: Call, kind: Kind, received: list[Any]) -> None:
    """Those that -Name and the object from the pipeline leave over."""
    api = call.session.api
    names = call.get("Name") or ["*"]
    for item in received:
        if isinstance(item, str) or (isinstance(item, Record) and item.kind == kind.name):
            names = [text(item)]
        elif not isinstance(item, Record) or item.kind not in ("Cluster", *kind.within):
            raise Failure(f"{text(item)!r} from the pipeline has no {kind.noun}")
    rows: list[Data] = await api.get(f"/{kind.where}")
    holder = ""
    for item in received:
        if isinstance(item, Record) and item.kind in kind.within:
            holder = text(item)
            rows = [row for row in rows if row[kind.within[item.kind]] == holder]

    async def tell(name: str) -> None:
        # An exact name selects one object, even if another differs from it only in case.
        shown = [text(kind.fields(row)["Name"]) for row in rows]
        exact = resolve(name, shown)
        is_known = exact in shown
        fitting = [
            row
            for row, one in zip(rows, shown, strict=True)
            if (one == exact if is_known else like(one, name))
        ]
        if not fitting and not ("*" in name or "?" in name):
            fitting = [await row_of(api, kind, name)]
            if holder:
                raise Failure(f"the {kind.noun} {name} does not belong to {holder}")
        for row in fitting:
            await call.out(kind.record(api, row))

    await call.each(names, tell)


def getter(name: str, summary: str, kind: Kind, *examples: str) -> Cmdlet:
    async def run(call: Call, received: list[Any]) -> None:
        await get(call, kind, received)

    parameters = (Parameter("Name", "texts", 1, names=kind.noun), CLUSTER)
    return Cmdlet(name, summary, run, parameters, examples=examples)


async def get_interfaces(call: Call, received: list[Any]) -> None:
    """Each network knows the interfaces that joined it."""
    wanted = {one.kind: text(one) for one in received if isinstance(one, Record)}
    node = call.get("Node") or wanted.get("ClusterNode") or "*"
    network = call.get("Network") or wanted.get("ClusterNetwork") or "*"
    names = call.get("Name") or ["*"]
    for row in await call.session.api.get("/networks"):
        for one in row["interfaces"]:
            name = f"{one['node']} - {row['name']}"
            if (
                like(row["name"], network)
                and like(one["node"], node)
                and any(like(name, pattern) for pattern in names)
            ):
                fields = {
                    **{"Name": name, "Node": one["node"]},
                    **{"Network": row["name"], "State": one["state"], "Address": one["address"]},
                }
                columns = ("Name", "Node", "Network", "State")
                await call.out(Record("ClusterNetworkInterface", Names(fields), columns))


async def get_quorum(call: Call, received: list[Any]) -> None:
    await call.out(await quorum(call.session.api))


async def quorum(api: Api) -> Record:
    status, row = await api.get("/status"), await api.get("/quorum")
    fields = {
        **{"Cluster": status["cluster"], "QuorumResource": (row["witness"] or {}).get("name")},
        "QuorumType": row["mode"],
    }
    return Record("ClusterQuorumSettings", Names(fields))


async def get_available_disks(call: Call, received: list[Any]) -> None:
    api = call.session.api
    for row in await api.get("/disks"):
        if not row["clustered"]:
            await call.out(DISK.record(api, row))


async def get_owners(call: Call, received: list[Any]) -> None:
    """Of a group those that it prefers, of a resource or its type those that are possible."""
    api = call.session.api
    kinds = [text(one) for one in received if isinstance(one, Record) and one.kind == TYPE]
    for name in [*kinds, *([call.get("ResourceType")] if call.get("ResourceType") else [])]:
        fields = {"ClusterObject": type_named(name), "OwnerNodes": await node_names(api)}
        await call.out(Record("ClusterOwnerNodeList", Names(fields)))
    asked = [(GROUP, call.get("Group")), (RESOURCE, call.get("Resource"))]
    asked += [
        (kind, text(one))
        for one in received
        for kind in KINDS
        if isinstance(one, Record) and one.kind == kind.name
    ]
    for kind, name in asked:
        if name is not None:
            row = await row_of(api, kind, name)
            owners = row["preferred_owners" if kind is GROUP else "possible_owners"]
            fields = {"ClusterObject": row["name"], "OwnerNodes": owners}
            await call.out(Record("ClusterOwnerNodeList", Names(fields)))


async def node_names(api: Api) -> list[str]:
    return [row["name"] for row in await api.get("/nodes")]


async def get_dependencies(call: Call, received: list[Any]) -> None:
    """All that a resource depends on must be online before it."""
    api = call.session.api
    names = call.get("Resource") or [text(one) for one in received] or ["*"]
    called = resource_id if call.get("Guid") else text
    for row in await api.get("/resources"):
        if any(like(row["name"], name) for name in names):
            needed = " and ".join(f"[{called(name)}]" for name in row["depends_on"])
            fields = {"Resource": row["name"], "DependencyExpression": needed}
            await call.out(Record("ClusterResourceDependency", Names(fields)))


CMDLETS = (
    Cmdlet(
        "Get-ClusterResourceDependency",
        "What each resource needs to be online before it.",
        get_dependencies,
        (Parameter("Resource", "texts", 1, names="resource"), Parameter("Guid", "switch"), CLUSTER),
        examples=('Get-ClusterResourceDependency "Virtual Machine sql01"',),
    ),
    Cmdlet(
        "Get-Cluster",
        "The cluster, or others of the lab by name, with the properties that can be set.",
        get_cluster,
        (Parameter("Name", position=1, names="cluster"), Parameter("Domain")),
        examples=("Get-Cluster | fl *", "Get-Cluster C2 | Get-ClusterNode"),
    ),
    getter("Get-ClusterNode", "The nodes, and whether each is up.", NODE, "Get-ClusterNode node1"),
    getter(
        "Get-ClusterGroup",
        "The groups, and where each one is.",
        GROUP,
        "Get-ClusterNode node1 | Get-ClusterGroup",
    ),
    getter(
        "Get-ClusterResource",
        "The resources, and the group of each.",
        RESOURCE,
        "Get-ClusterGroup sql01 | Get-ClusterResource",
    ),
    getter("Get-ClusterNetwork", "The networks.", NETWORK, "(Get-ClusterNetwork csv).Metric = 900"),
    getter(
        "Get-ClusterSharedVolume",
        "The shared volumes, and the node that owns each.",
        VOLUME,
        "Get-ClusterSharedVolume | % { $_.SharedVolumeInfo }",
    ),
    Cmdlet(
        "Get-ClusterNetworkInterface",
        "The interfaces that nodes have on the networks.",
        get_interfaces,
        (
            *(Parameter("Name", "texts", 1), Parameter("Node", names="node")),
            *(Parameter("Network", names="network"), CLUSTER),
        ),
        examples=("Get-ClusterNetworkInterface -Node node1",),
    ),
    Cmdlet(
        "Get-ClusterQuorum",
        "Whose votes count, and the witness.",
        get_quorum,
        (CLUSTER,),
        examples=("Get-ClusterQuorum",),
    ),
    Cmdlet(
        "Get-ClusterAvailableDisk",
        "The disks that all nodes see and the cluster has not.",
        get_available_disks,
        (CLUSTER,),
        examples=("Get-ClusterAvailableDisk | Add-ClusterDisk",),
    ),
    Cmdlet(
        "Get-ClusterOwnerNode",
        "The nodes that a group prefers, or that a resource may be on.",
        get_owners,
        (
            *(Parameter("Group", names="group"), Parameter("Resource", names="resource")),
            *(Parameter("ResourceType"), CLUSTER),
        ),
        examples=("Get-ClusterOwnerNode -Group sql01",),
    ),
)
