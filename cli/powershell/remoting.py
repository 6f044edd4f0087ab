"""Sessions with a node. All nodes of a lab are reached through one API, so a session only says for
which node its commands speak, and there is none with a node that is down.
"""

from dataclasses import replace
from typing import Any

from cli.paths import path
from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.kinds import NODE, row_of
from cli.powershell.values import Failure, Names, Record, text
from cli.sconfig import Menu


async def reached(call: Call, name: str) -> str:
    """The name of a node that can be spoken with, also of one that is of no cluster yet."""
    api = call.session.api
    rows = await api.get("/installations")
    found = next((row for row in rows if row["node"].casefold() == name.casefold()), None)
    if found is None or found["member"]:
        row = await row_of(api, NODE, name)
        if row["state"] == "Down" or found is None:
            # One that has just died may be a member for some seconds yet.
            why = "is Down" if row["state"] == "Down" else "does not answer"
            raise Failure(f"{row['name']} {why}: there is no session with it")
    node = str(found["node"])
    if not found["remote_management"]["PowerShell"]:
        raise Failure(
            f"{node} takes no sessions from elsewhere: turn Windows PowerShell on with "
            f"hvlab sconfig {node}, entry 4 and there 2"
        )
    return node


def of_module(cmdlet: Cmdlet, module: str) -> Cmdlet:
    """The same cmdlet, which a session has only if its module is on the session's node."""

    async def run(call: Call, received: list[Any]) -> None:
        await check_module(call, module)
        await cmdlet.run(call, received)

    return replace(cmdlet, run=run)


async def check_module(call: Call, module: str) -> None:
    """Failure where the node of the session lacks the feature that the module comes with."""
    node = call.runner.here
    if not node:
        return
    row = await call.session.api.get(path("nodes", node, "installation"))
    if not row["failover_clustering"]:
        raise Failure(
            f"there is no module {module} on {node}: install the Failover Clustering feature with "
            f"hvlab sconfig {node}, entry 11"
        )


async def enter(call: Call, received: list[Any]) -> None:
    call.runner.here = await reached(call, call.get("ComputerName"))


async def leave(call: Call, received: list[Any]) -> None:
    call.runner.here = ""


async def new_session(call: Call, received: list[Any]) -> None:
    async def do(name: str) -> None:
        fields = {"ComputerName": await reached(call, name), "State": "Opened"}
        await call.out(Record("PSSession", Names(fields)))

    await call.each(call.get("ComputerName"), do)


async def invoke(call: Call, received: list[Any]) -> None:
    """On each node in its turn, with what comes out of all of them."""
    sessions = call.get("Session") or []
    names = [text(one.fields["ComputerName"]) for one in sessions if isinstance(one, Record)]
    before = call.runner.here

    async def do(name: str) -> None:
        call.runner.here = name if name == before else await reached(call, name)
        try:
            await call.runner.block(call.get("ScriptBlock"), call.out, None)
        finally:
            call.runner.here = before

    await call.each(names or call.get("ComputerName") or [before], do)


async def configure(call: Call, received: list[Any]) -> None:
    """A program of the node and no cmdlet, so it needs no module."""
    node = call.runner.here
    if not node:
        raise Failure("it is a node's menu: Enter-PSSession NODE first, or hvlab sconfig NODE")
    if call.session.options.as_json:
        raise Failure("a menu is for people: leave out --json")
    await Menu(call.session, node).run()


CMDLETS = (
    Cmdlet(
        "sconfig.cmd",
        "The menu that sets up the node of the session.",
        configure,
        aliases=("sconfig",),
        examples=("sconfig.cmd",),
    ),
    Cmdlet(
        "Enter-PSSession",
        "Begins a session with a node; exit ends it.",
        enter,
        (
            Parameter(
                "ComputerName", "text", 1, aliases=("cn", "Session"), required=True, names="node"
            ),
        ),
        ("etsn",),
        examples=("Enter-PSSession node1",),
    ),
    Cmdlet(
        "Exit-PSSession",
        "Ends the session with a node.",
        leave,
        aliases=("exsn",),
        examples=("Exit-PSSession",),
    ),
    Cmdlet(
        "New-PSSession",
        "Makes sessions for Invoke-Command.",
        new_session,
        (Parameter("ComputerName", "texts", 1, ("cn",), required=True, names="node"),),
        ("nsn",),
        examples=("$s = New-PSSession node1, node2",),
    ),
    Cmdlet(
        "Invoke-Command",
        "Runs a block on nodes.",
        invoke,
        (
            Parameter("ScriptBlock", "block", 1, required=True),
            Parameter("ComputerName", "texts", aliases=("cn",), names="node"),
            Parameter("Session", "anys"),
        ),
        ("icm",),
        examples=("Invoke-Command -ComputerName node1, node2 { $env:COMPUTERNAME }",),
    ),
)
