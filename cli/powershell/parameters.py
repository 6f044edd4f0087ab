"""The private properties that the field keeps apart: those of a VM's resource, and those of its
type, which say where live migration of all VMs goes.
"""

from typing import Any

from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.kinds import MACHINE, RESOURCE, TYPE, TYPES, alike, row_of, type_named
from cli.powershell.looking import CLUSTER
from cli.powershell.operators import like
from cli.powershell.values import Failure, Names, Record, text
from cli.session import Api, Data
from protocol.suggestions import closest_match

NETWORKS = {"MigrationNetworkOrder": "order", "MigrationExcludeNetworks": "exclude"}
"""Of the type, and so of all VMs: names with semicolons between them."""

USUAL = {"OfflineAction": 1, **dict.fromkeys(NETWORKS, "")}
"""What holds once a property is deleted."""

VM_STATES = {
    **{"Online": 2, "Offline": 3, "OnlinePending": 32770, "OfflinePending": 32774, "Failed": 3},
    "Unknown": 0,
    "saved": 32769,
}


async def get_types(call: Call, received: list[Any]) -> None:
    async def tell(wanted: str) -> None:
        found = [name for name in TYPES if like(name, wanted)]
        if not found and not ("*" in wanted or "?" in wanted):
            type_named(wanted)
        for name in found:
            fields = {"Name": name, "DisplayName": name}
            await call.out(Record(TYPE, Names(fields)))

    await call.each(call.get("Name") or ["*"], tell)


async def parameters_of(api: Api, thing: Record) -> Data:
    """What can be read of a type or a resource, by name."""
    if thing.kind == TYPE:
        if text(thing) != MACHINE:
            return {}
        setting = await api.get("/migration-networks")
        return {name: ";".join(setting[field]) for name, field in NETWORKS.items()}
    if thing.kind != RESOURCE.name:
        raise Failure(f"{text(thing)!r} from the pipeline is neither a resource nor a type of them")
    row = await row_of(api, RESOURCE, text(thing))
    if row["type"] != MACHINE:
        return {}
    vm = await api.get(path("vms", row["group"]))
    state = VM_STATES["saved" if vm["saved"] else vm["state"]]
    return {"VmState": state, "OfflineAction": row["settings"]["OfflineAction"]}


def thing_of(received: list[Any]) -> Record:
    if not received or not isinstance(received[0], Record):
        raise Failure('say of what: Get-ClusterResource "Virtual Machine sql01" | ...')
    return received[0]


async def get_parameters(call: Call, received: list[Any]) -> None:
    thing = thing_of(received)
    for name, value in (await parameters_of(call.session.api, thing)).items():
        if any(like(name, wanted) for wanted in call.get("Name") or ["*"]):
            kind = "UInt32" if isinstance(value, int) else "String"
            fields = {"Object": text(thing), "Name": name, "Value": value, "Type": kind}
            await call.out(Record("ClusterParameter", Names(fields)))


async def set_parameters(call: Call, received: list[Any]) -> None:
    """-Name and -Value, or several in a table."""
    session, thing = call.session, thing_of(received)
    wanted = call.get("Multiple") or {}
    if call.get("Name"):
        wanted = {**wanted, call.get("Name"): call.get("Value")}
    if call.get("Delete"):
        wanted = {name: Names(USUAL).get(text(name)) for name in wanted}
    if not wanted:
        raise Failure("say -Name and -Value, or -Multiple @{Name=Value}")
    known = Names(await parameters_of(session.api, thing))
    for name in wanted:
        if name not in known or name == "VmState":
            near = closest_match(text(name), known)
            hint = f": did you mean {near}?" if near and name not in known else ""
            raise Failure(f"{text(thing)} has no {text(name)} that can be set{hint}")
    changed = {known.spelled(name): alike(known[name], value) for name, value in wanted.items()}
    if thing.kind == RESOURCE.name:
        await session.api.patch(path("resources", text(thing)), {"settings": changed})
        return
    values = {**known, **changed}
    body = {
        field: [one for one in text(values[name]).split(";") if one]
        for name, field in NETWORKS.items()
    }
    answer = await session.api.put("/migration-networks", body)
    if answer["warning"]:
        call.runner.outside.tell(f"WARNING: {answer['warning']}")


CMDLETS = (
    Cmdlet(
        "Get-ClusterResourceType",
        "The types that resources have.",
        get_types,
        (Parameter("Name", "texts", 1), CLUSTER),
        examples=('Get-ClusterResourceType "Virtual Machine" | Get-ClusterParameter',),
    ),
    Cmdlet(
        "Get-ClusterParameter",
        "Private properties of a VM's resource, or of the type of all of them.",
        get_parameters,
        (Parameter("Name", "texts", 1), CLUSTER),
        examples=('Get-ClusterResource "Virtual Machine sql01" | Get-ClusterParameter',),
    ),
    Cmdlet(
        "Set-ClusterParameter",
        "Sets such a property: what becomes of a VM that goes offline, or where all migrate.",
        set_parameters,
        (
            *(Parameter("Name", position=1), Parameter("Value", "any", 2)),
            *(Parameter("Multiple", "any"), Parameter("Create", "switch")),
            *(Parameter("Delete", "switch"), CLUSTER),
        ),
        examples=(
            'Get-ClusterResource "Virtual Machine sql01" | Set-ClusterParameter OfflineAction 0',
            'Get-ClusterResourceType "Virtual Machine" |'
            ' Set-ClusterParameter MigrationNetworkOrder "migration;lan"',
        ),
    ),
)
