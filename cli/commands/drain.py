"""`hvlab drain` and `hvlab resume`: take a node out of service and bring it back."""

from typing import Annotated, Any

import typer

from cli.errors import DONE, FAILED, Declined, Inconclusive
from cli.paths import path
from cli.render import forecasts
from cli.render.progress import Bars
from cli.session import ApiUrl, Call, Data, Json, Lab, Session, examples, get_runner
from cli.waiting import patiently
from protocol.units import plural

Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")]
GONE = {"Offline", "Failed"}


def left_on(vms: list[Data], node: str) -> list[str]:
    """Return the VMs that are running or starting on `node`."""
    return [vm["name"] for vm in vms if vm.get("node") == node and vm["state"] not in GONE]


def drain_is_over(left: list[str], rows: list[Data], node: str) -> bool:
    """Return whether no VMs remain, or the cluster has stopped trying to move them."""
    draining = next((row.get("draining", True) for row in rows if row["name"] == node), True)
    return not left or not draining


async def foretold(session: Session, node: str) -> Data | None:
    """Return the drain estimate, or None if there is none.

    A failed estimate must not block the drain.
    """
    try:
        data: Data = await session.api.post(path("nodes", node, "estimate"))
    except (Declined, Inconclusive):
        return None
    return data


async def empty(session: Session, node: str) -> int:
    """Drain the node, showing progress until it is empty or the remaining VMs cannot move."""
    forecast = await foretold(session, node)
    if forecast is not None and forecast["vms"] and not session.call.as_json:
        session.aloud.print(*forecasts.drain(forecast), sep="\n")
    before: list[Data] = await session.api.get("/vms")
    had = left_on(before, node)
    known = {row["attempt"] for row in await session.api.get("/attempts")}
    await session.api.post(path("nodes", node, "pause"), {"drain": True})
    since = began = session.now()
    with Bars(session.aloud, silent=session.call.as_json) as bars:
        while True:
            # Read the nodes first: if they report that the drain is over, the VM rows read
            # afterwards are final.
            rows = await patiently(session, "/nodes", since)
            vms = await patiently(session, "/vms", since)
            attempts = await patiently(session, "/attempts", since)
            if rows is not None and vms is not None and attempts is not None:
                since = session.now()
                mine = [
                    row for row in attempts if row["source"] == node and row["attempt"] not in known
                ]
                bars.update(row for row in mine if row["outcome"] != "refused")
                left = left_on(vms, node)
                if drain_is_over(left, rows, node):
                    break
            await session.rest()
    took = {"predicted": forecast, "took_s": session.now() - began}
    return drained(session, node, had, left, {"attempts": mine, **took})


def drained(session: Session, node: str, had: list[str], left: list[str], more: Data) -> int:
    moved = [vm for vm in had if vm not in left]
    data: dict[str, Any] = {"node": node, "moved": moved, "left": left, **more}

    def people() -> list[str]:
        gone = f"{plural(len(moved), 'VM')} moved" if moved else "nothing to move"
        if left:
            return [f"{node} is paused, but {', '.join(left)} could not be moved: see hvlab events"]
        done = f"{node} is drained: {gone}. Run hvlab resume {node} to return it to service."
        told = more["predicted"]
        return [done, forecasts.score(told, more["took_s"])] if moved and told else [done]

    session.show(data, people)
    return FAILED if left else DONE


def drain(
    ctx: typer.Context,
    node: Node,
    estimate: Annotated[
        bool,
        typer.Option("--estimate", help="Only predict the duration and downtime; move nothing."),
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Pause a node, migrate its VMs to other nodes, and wait until it is empty."""

    async def command(session: Session) -> int:
        if not estimate:
            return await empty(session, node)
        data = await session.api.post(path("nodes", node, "estimate"))
        session.show(data, lambda: forecasts.drain(data))
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def resume(
    ctx: typer.Context, node: Node, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Resume a paused node, so that it accepts VMs again."""

    async def command(session: Session) -> int:
        await session.api.post(path("nodes", node, "resume"))
        session.show({"node": node, "resumed": True}, lambda: [f"{node} accepts VMs again."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples("hvlab drain node1", "hvlab drain node1 --estimate", "hvlab resume node1")
    )(drain)
    app.command(epilog=examples("hvlab resume node1"))(resume)
