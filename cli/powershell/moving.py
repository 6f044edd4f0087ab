"""Live migration from the shell."""

from typing import Any

from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.changing import TO_NODE, WAIT, awaited, named, to_node
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.kinds import GROUP, row_of
from cli.powershell.looking import CLUSTER
from cli.powershell.values import Failure
from cli.render.progress import MigrationProgress, has_ended
from cli.session import Data, Session


async def migrate(call: Call, received: list[Any]) -> None:
    """Several shells may do so at once; Ctrl-C ends the watching, -Cancel the migration."""
    session = call.session

    async def do(name: str) -> None:
        group = await row_of(session.api, GROUP, name)
        if call.get("Cancel"):
            await cancel(session, group["name"])
        else:
            begun = await session.api.post(
                path("vms", group["name"], "migrate"), to_node(call.given)
            )
            await watched(session, f"/attempts/{begun['attempt']}", call.get("Wait"))
        row = await session.api.get(path("groups", group["name"]))
        await call.out(GROUP.record(session.api, row))

    await call.each(await named(call, GROUP, received), do)


async def watched(session: Session, where: str, wait_s: int | None) -> None:
    """Wait for the end of a migration; Failure with its reason unless that is a good one."""
    row: Data | None = None
    try:
        with MigrationProgress(session.stderr, silent=session.options.as_json) as bars:

            def is_over(now: Data) -> bool:
                bars.update([now])
                return has_ended(now)

            row = await awaited(session, where, is_over, wait_s)
    finally:
        if row is None:  # Ctrl-C, or nobody answers any more
            session.stderr.print("The migration goes on; with -Cancel it ends.", highlight=False)
    if has_ended(row) and row["outcome"] != "completed":
        raise Failure(f"{row['vm']} stays on {row['source']}: {row['reason'] or row['outcome']}")


async def cancel(session: Session, vm: str) -> None:
    under_way = [row for row in await session.api.get("/attempts", vm=vm) if not has_ended(row)]
    if not under_way:
        raise Failure(f"{vm} is in no migration that could be cancelled")
    await session.api.post(f"/attempts/{under_way[0]['attempt']}/cancel")


CMDLETS = (
    Cmdlet(
        "Move-ClusterVirtualMachineRole",
        "Moves running VMs to another node: live migration.",
        migrate,
        (
            Parameter("Name", "texts", 1, names="group"),
            *(TO_NODE, Parameter("Cancel", "switch"), WAIT, CLUSTER),
        ),
        examples=('Get-Cluster | Move-ClusterVirtualMachineRole -Name "sql01" -Node "node2"',),
    ),
)
