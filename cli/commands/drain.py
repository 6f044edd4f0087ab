"""`hvlab drain` and `hvlab resume`: take a node out of service and bring it back."""

import enum
from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.commands.migrate import CompareForecast
from cli.errors import EXIT_OK, Inconclusive, RequestRefused
from cli.paths import path
from cli.render import forecasts
from cli.render.progress import MigrationProgress
from cli.results import MemoryWatch, OperationFailed, watch_memory
from cli.session import Command, Data, Session, examples
from cli.waiting import Superseded, get_after_request, get_during_outage, wait_for_row
from protocol.advice import advise
from protocol.naming import resolve
from protocol.units import plural

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt
    from protocol.api.nodes import Node as NodeData
    from protocol.api.vms import Vm


Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")]
STOPPED_STATES = {"Offline", "Failed"}
FAILBACK_TIMEOUT_S = 3600.0


class Failback(enum.Enum):
    NONE = "NoFailback"
    IMMEDIATE = "Immediate"
    POLICY = "Policy"


def vms_on(vms: "list[Vm]", node: str) -> list[str]:
    """Return the clustered VMs that are running or starting on `node`."""
    groups = (vm for vm in vms if vm.get("node") == node and vm.get("clustered", True))
    return [vm["name"] for vm in groups if vm["state"] not in STOPPED_STATES]


def drain_is_over(left: list[str], rows: "list[NodeData]", node: str) -> bool:
    """Return whether no VMs remain, or the cluster has stopped trying to move them."""
    row = next((row for row in rows if row["name"] == node), None)
    if row is None:
        return not left
    if "drain_status" in row:
        return bool(row["drain_status"] != "InProgress")
    return not left or not row.get("draining", True)


async def try_estimate(session: Session, node: str) -> Data | None:
    """Return the drain estimate, or None if there is none.

    A failed estimate must not block the drain.
    """
    try:
        data: Data = await session.api.post(path("nodes", node, "estimate"))
    except (RequestRefused, Inconclusive):
        return None
    return data


async def drain_node(
    session: Session, node: str, options: Data | None = None, *, compares_forecast: bool = False
) -> int:
    """Drain the node, showing progress until it is empty or the remaining VMs cannot move."""
    async with watch_memory(session) as watch:
        return await _drain(watch, node, options, compares_forecast)


async def _drain(
    watch: MemoryWatch, node: str, options: Data | None, compares_forecast: bool
) -> int:
    session = watch.session
    forecast = await try_estimate(session, node)
    before = await session.api.vms(node=node)
    node = resolve(node, (vm["node"] for vm in before if vm.get("node")))
    hosted = vms_on(before, node)
    watch.vms = concerned = {vm["name"] for vm in before}  # one may also be lost on its target
    known = {row["attempt"] for row in await session.api.attempts()}
    await session.api.post(path("nodes", node, "pause"), {"drain": True, **(options or {})})
    since = began = session.now()
    if forecast is not None and forecast["vms"] and not session.options.as_json:
        session.stderr.print(*forecasts.drain(forecast), sep="\n")
    seen: dict[int, Attempt] = {}
    with MigrationProgress(session.stderr, silent=session.options.as_json) as bars:
        while True:
            # Read the nodes first: if they report that the drain is over, the VM rows read
            # afterwards are final.
            rows: list[NodeData] | None = await get_during_outage(
                session, "/nodes", since, name=node
            )
            vms: list[Vm] | None = await get_during_outage(session, "/vms", since, node=node)
            attempts: list[Attempt] | None = await get_during_outage(session, "/attempts", since)
            if rows is not None and vms is not None and attempts is not None:
                since = session.now()
                # The list has only the newest attempts, and a drain may need more than that.
                seen |= {
                    row["attempt"]: row
                    for row in attempts
                    if row["source"] == node and row["attempt"] not in known
                }
                drain_attempts = [seen[number] for number in sorted(seen, reverse=True)]
                bars.update(row for row in drain_attempts if row["outcome"] != "refused")
                concerned.update(vm["name"] for vm in vms)
                left = vms_on(vms, node)
                # A VM may arrive after the drain has begun, and even leave between two polls.
                migrated = [row["vm"] for row in drain_attempts if row["decision"] == "committed"]
                hosted = list(dict.fromkeys([*hosted, *left, *migrated]))
                if drain_is_over(left, rows, node):
                    break
            await session.sleep()
    status = next((row for row in rows if row["name"] == node), None)
    if status and status.get("drain_status") == "Failed":
        left = [vm["name"] for vm in vms if vm["node"] == node and vm.get("clustered", True)]
    running = [vm for vm in vms if vm["state"] not in STOPPED_STATES]
    ignored = [vm["name"] for vm in running if not vm.get("clustered", True)]
    stopped = vms
    if set(hosted) - {vm["name"] for vm in vms}:  # one that has left may be offline too
        stopped = await get_after_request(session, "/vms", state="Offline")
    offline = [vm["name"] for vm in stopped if vm["name"] in hosted and vm["state"] == "Offline"]
    data: Data = {
        "node": node,
        "moved": [vm for vm in hosted if vm not in left and vm not in offline],
        "left": left,
        "attempts": drain_attempts,
        **({"taken_offline": offline} if offline else {}),
        **({"not_clustered": ignored} if ignored else {}),
        "predicted": forecast,
        "took_s": session.now() - began,
    }
    failure = _drain_failure(node, status, left)
    if left and status and status.get("drain_reason") and not session.options.as_json:
        session.stderr.print(status["drain_reason"], soft_wrap=True)
    error = OperationFailed("drain-failed", failure) if failure else None
    return await watch.show(data, lambda: _render_drain(data, failure, compares_forecast), error)


def _drain_failure(node: str, status: "NodeData | None", left: list[str]) -> str:
    """Return why the drain has not completed, or an empty string if it has."""
    if status and status.get("drain_status") == "NotInitiated":
        return f"{node} was resumed before its drain was complete: see hvlab events"
    if left:
        return f"{node} is paused, but {', '.join(left)} could not be moved: see hvlab events"
    return status.get("drain_reason", "") if status else ""


def _render_drain(data: Data, failure: str, compares_forecast: bool) -> list[str]:
    node, moved, offline = data["node"], data["moved"], ", ".join(data.get("taken_offline", ()))
    summary = f"{plural(len(moved), 'VM')} moved" if moved or offline else "nothing to move"
    summary += f", {offline} taken offline" if offline else ""
    done = f"{node} is drained: {summary}. Run {advise('resume', node)} to return it to service."
    lines = [failure or done]
    if failure and offline:
        lines.append(f"Taken offline: {offline}.")
    if ignored := data.get("not_clustered"):
        lines.append(f"Not clustered, and still running on {node}: {', '.join(ignored)}.")
    if compares_forecast:
        predicted = data["predicted"]
        if moved and predicted and not (failure or predicted.get("not_live")):
            lines.append(forecasts.compare_duration(predicted, data["took_s"]))
        else:
            lines.append("There is no forecast that this drain can be compared with.")
    return lines


@api_command
def drain(
    node: Node,
    estimate: Annotated[
        bool,
        typer.Option("--estimate", help="Only predict the duration and downtime; move nothing."),
    ] = False,
    to: Annotated[
        str | None, typer.Option(metavar="NODE", help="Target node. Default: chosen for each VM.")
    ] = None,
    force: Annotated[
        bool, typer.Option("--force", help="Take VMs offline if they cannot be moved.")
    ] = False,
    no_wait: Annotated[
        bool, typer.Option("--no-wait", help="Do not wait; hvlab node show has the drain's status.")
    ] = False,
    compare_forecast: CompareForecast = False,
) -> Command:
    """Pause a node, migrate its VMs to other nodes, and wait until it is empty.

    Groups with a higher Priority go first. Offline groups and the core groups move too.
    """
    options: Data = {key: value for key, value in (("to", to), ("force", force)) if value}

    async def command(session: Session) -> int:
        if no_wait and not estimate:
            await session.api.post(path("nodes", node, "pause"), {"drain": True, **options})
            row = await session.api.node(node)
            session.show(row, lambda: [f"{node} is paused. Drain: {row['drain_status']}."])
            return EXIT_OK
        if not estimate:
            return await drain_node(session, node, options, compares_forecast=compare_forecast)
        data = await session.api.post(path("nodes", node, "estimate"))
        session.show(data, lambda: forecasts.drain(data))
        return EXIT_OK

    return command


@api_command
async def resume(
    session: Session,
    node: Node,
    failback: Annotated[
        Failback,
        typer.Option(
            case_sensitive=False,
            help="Return the drained groups: all (Immediate), or those that allow it (Policy).",
        ),
    ] = Failback.NONE,
) -> int:
    """Resume a paused node, so that it accepts VMs again."""
    body = None if failback is Failback.NONE else {"failback": failback.value}
    async with watch_memory(session, failback is not Failback.IMMEDIATE, node=node) as watch:
        await session.api.post(path("nodes", node, "resume"), body)
        data, lines = {"node": node, "resumed": True}, [f"{node} accepts VMs again."]
        if body is not None:
            data["failback"] = await failback_status(session, node, failback)
            lines.append(f"Failback: {data['failback']}.")
        error = None
        if data.get("failback") == "Failed":
            message = f"Not all groups could return to {node}: see hvlab events."
            error = OperationFailed("failback-failed", message)
        return await watch.show(data, lambda: lines, error)


async def failback_status(session: Session, node: str, failback: Failback) -> str:
    """Wait for an immediate failback. One by policy may have hours until its window opens."""
    row: NodeData = await wait_for_row(
        session,
        path("nodes", node),
        lambda now: failback is Failback.POLICY or now["failback_status"] != "InProgress",
        lambda now: f"groups are still returning to {node}",
        FAILBACK_TIMEOUT_S,
    )
    if row.get("paused"):
        raise Superseded(f"{node} was paused again by another request: see hvlab events")
    return str(row["failback_status"])


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples("hvlab drain node1", "hvlab drain node1 --estimate", "hvlab resume node1")
    )(drain)
    app.command(epilog=examples("hvlab resume node1", "hvlab resume node1 --failback Immediate"))(
        resume
    )
