"""The cmdlets about disks and shared volumes."""

from typing import Any

from cli.errors import RequestRefused
from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.changing import WAIT, awaited, named
from cli.powershell.cmdlets import ASKING, Call, Cmdlet
from cli.powershell.kinds import DISK, VOLUME, row_of
from cli.powershell.looking import CLUSTER
from cli.powershell.values import Failure, Names, Record


async def add_volume(call: Call, received: list[Any]) -> None:
    session = call.session

    async def do(name: str) -> None:
        disk = await row_of(session.api, DISK, name)
        made = await session.api.post("/volumes", {"disk": disk["name"] or disk["id"]})
        where = path("volumes", made["name"])
        try:
            row = await awaited(
                session, where, lambda now: now["state"] != "offline", call.get("Wait")
            )
        except RequestRefused:  # it is in Available Storage again, and says why
            why = (await session.api.get(path("disks", disk["id"]))).get("reason")
            raise Failure(
                f"{name} did not become a shared volume: {why or 'nobody says why'}"
            ) from None
        await call.out(VOLUME.record(session.api, row))

    await call.each(await named(call, DISK, received), do)


async def remove_volume(call: Call, received: list[Any]) -> None:
    session = call.session

    async def do(name: str) -> None:
        volume = await row_of(session.api, VOLUME, name)
        await session.api.delete(path("volumes", volume["name"]))
        row = await session.api.get(path("disks", volume["disk_id"]))
        await call.out(DISK.record(session.api, row))

    await call.each(await named(call, VOLUME, received), do)


async def add_disk(call: Call, received: list[Any]) -> None:
    session = call.session

    async def do(name: str) -> None:
        disk = await row_of(session.api, DISK, name)
        await session.api.post("/disks", {"disk": disk["id"]})
        where = path("disks", disk["id"])
        row = await awaited(session, where, lambda now: now["state"] == "Online", call.get("Wait"))
        await call.out(DISK.record(session.api, row))

    await call.each(await named(call, DISK, received), do)


async def suspend(call: Call, received: list[Any]) -> None:
    await turn(call, received, on=True)


async def resume(call: Call, received: list[Any]) -> None:
    """Ends whichever of the two there is."""
    await turn(call, received, on=False)


async def turn(call: Call, received: list[Any], *, on: bool) -> None:
    """Maintenance of a disk, or with -RedirectedAccess only a detour for its I/O."""
    session = call.session

    async def do(name: str) -> None:
        disk = await row_of(session.api, DISK, name)
        if not disk["volume"]:
            row = await session.api.post(path("disks", disk["id"], "maintenance"), {"on": on})
            return await call.out(DISK.record(session.api, row))
        where = path("volumes", disk["volume"])
        redirected = call.get("RedirectedAccess") if on else not disk["maintenance"]
        risky = on and not redirected
        if risky and not await call.agreed(f"VMs with files on {name} would be turned off"):
            return
        what = "redirect" if redirected else "maintenance"
        row = await session.api.post(f"{where}/{what}", {"on": on})
        await call.out(VOLUME.record(session.api, row))

    kind = (
        VOLUME
        if any(isinstance(one, Record) and one.kind == VOLUME.name for one in received)
        else DISK
    )
    await call.each(await named(call, kind, received), do)


async def check(call: Call, received: list[Any]) -> None:
    """The owner checks the volume; what it finds is told, nothing is changed."""
    if call.get("Defrag"):
        raise Failure("nothing here defragments volumes: -ChkDsk checks one")
    if call.get("Parameters"):
        raise Failure("the check takes no parameters: it reads all there is, and changes nothing")
    api = call.session.api
    volume = await row_of(api, VOLUME, call.get("VolumeName"))
    found = await api.post(path("volumes", volume["name"], "check"))
    fields = {"Name": volume["disk"], "Sound": found["sound"], "Findings": found["findings"]}
    await call.out(Record("ClusterSharedVolumeCheck", Names(fields)))


DISK_NAME = Parameter("Name", "texts", 1, names="disk")
VOLUME_NAME = Parameter("Name", "texts", 1, names="volume")

CMDLETS = (
    Cmdlet(
        "Add-ClusterSharedVolume",
        "Makes disks of Available Storage volumes that every node has.",
        add_volume,
        (DISK_NAME, WAIT, CLUSTER),
        examples=('Add-ClusterSharedVolume "Cluster Disk 2"',),
    ),
    Cmdlet(
        "Remove-ClusterSharedVolume",
        "Puts the disks of shared volumes back into Available Storage.",
        remove_volume,
        (VOLUME_NAME, CLUSTER),
        examples=('Remove-ClusterSharedVolume "Cluster Disk 2"',),
    ),
    Cmdlet(
        "Add-ClusterDisk",
        "Adds disks that all nodes see to Available Storage.",
        add_disk,
        (DISK_NAME, WAIT, CLUSTER),
        examples=("Get-ClusterAvailableDisk | Add-ClusterDisk",),
    ),
    Cmdlet(
        "Suspend-ClusterResource",
        "Turns on maintenance of disks; with -RedirectedAccess their owner does all I/O.",
        suspend,
        (
            *(DISK_NAME, Parameter("VolumeName"), Parameter("RedirectedAccess", "switch")),
            *(*ASKING, CLUSTER),
        ),
        examples=('Suspend-ClusterResource "Cluster Disk 1" -RedirectedAccess',),
    ),
    Cmdlet(
        "Resume-ClusterResource",
        "Turns off maintenance or redirected access of disks.",
        resume,
        (DISK_NAME, Parameter("VolumeName"), CLUSTER),
        examples=('Resume-ClusterResource "Cluster Disk 1"',),
    ),
    Cmdlet(
        "Repair-ClusterSharedVolume",
        "Lets the owner check a shared volume.",
        check,
        (
            Parameter("VolumeName", position=1, required=True, names="volume"),
            *(
                Parameter("ChkDsk", "switch"),
                Parameter("Defrag", "switch"),
                Parameter("Parameters"),
            ),
        ),
        examples=("Repair-ClusterSharedVolume Volume1 -ChkDsk",),
    ),
)
