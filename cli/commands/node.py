"""`hvlab node`: node membership and state."""

from typing import Annotated

import typer

from cli import clusters
from cli.cluster_status import get_summary
from cli.command import Prompter, api_command
from cli.commands.drain import Node, drain_node, resume
from cli.commands.quorum import describe_pending_votes
from cli.commands.service import IgnorePersistentState, start_body
from cli.commands.vm.setting_options import Given, parse_settings, setting_options
from cli.confirmation import confirm
from cli.errors import EXIT_OK, RequestRefused, UsageError
from cli.listing import After, InState, Limit, Listing, Pattern
from cli.paths import path
from cli.render import cluster, quorum
from cli.results import OperationFailed, watch_memory
from cli.session import Command, Data, NoWait, Session, examples
from cli.settled import wait_for_started_nodes
from cli.waiting import require_applied, wait_for_node
from protocol.advice import describe_dead_node
from protocol.error_codes import ErrorCode
from protocol.units import parse_rate
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.windows.personalities import Personality

ALREADY_DONE_CODES = {
    "clear-quarantine": ErrorCode.NODE_NOT_STOPPED,
    "stop": ErrorCode.NODE_STOPPED,
    "start": ErrorCode.NODE_NOT_STOPPED,
}

node = typer.Typer(
    no_args_is_help=True,
    help="Manage the cluster's nodes.",
)


@node.command(
    "list",
    epilog=examples("hvlab node list", "hvlab node list --state Down", "hvlab node list --json"),
)
@api_command
async def list_all(
    session: Session,
    pattern: Pattern = None,
    state: InState = None,
    limit: Limit = None,
    after: After = None,
) -> int:
    """List all nodes of the cluster."""
    return await Listing("/nodes", "nodes", cluster.nodes).show(
        session, limit=limit, name=pattern, state=state, after=after
    )


@node.command(epilog=examples("hvlab node show node1"))
@api_command
async def show(session: Session, name: Node) -> int:
    """Show a node, its addresses and its routes to other nodes."""
    row = await session.api.node(name)
    session.show(row, lambda: cluster.node(row))
    return EXIT_OK


@node.command(epilog=examples("hvlab node join node3"))
@api_command
async def join(
    session: Session,
    name: Node,
    force: Annotated[
        bool, typer.Option("--force", help="Proceed even if the node failed its last validation.")
    ] = False,
) -> int:
    """Add a node that is in no cluster to this cluster."""

    async def ask(force: bool) -> Data:
        return await clusters.join(session, name, force)

    await clusters.with_validation_override(session, ask, force)
    await wait_for_node(session, name, ("Up",))
    await wait_for_started_nodes(session, [name], f"{name} has joined")
    row = await session.api.node(name)
    session.show(row, lambda: [f"{name} has joined: {row['state']}."])
    return EXIT_OK


@node.command(epilog=examples("hvlab node pause node1", "hvlab node pause node1 --drain"))
@api_command
async def pause(
    session: Session,
    name: Node,
    drain: Annotated[
        bool, typer.Option("--drain", help="Also migrate its VMs to other nodes, like hvlab drain.")
    ] = False,
) -> int:
    """Pause a node, so that it accepts no new VMs."""
    if drain:
        return await drain_node(session, name)
    await session.api.post(path("nodes", name, "pause"), {"drain": False})
    session.show(
        {"node": name, "paused": True}, lambda: [f"{name} is paused and accepts no new VMs."]
    )
    return EXIT_OK


node.command(epilog=examples("hvlab node resume node1"))(resume)


async def stop_or_start(
    session: Session, name: str, action: str, state: tuple[str, ...], body: Data | None = None
) -> int:
    """Stop or start a node, then wait for one of the states in `state`, if any.

    Idempotent: a node that is already stopped or started is not an error.
    """
    warnings = []
    async with watch_memory(session, state != ("Down",), node=name) as watch:
        try:
            reply = await session.api.post(path("nodes", name, action), body)
            warnings = reply.get("warnings", [])
        except RequestRefused as exc:
            if exc.code != ALREADY_DONE_CODES[action]:
                raise
        for warning in warnings:
            session.stderr.print(warning)
        if warnings and await _is_cluster_stopped(session):
            state = ()  # the node stays Joining until enough others are started
        if "Up" in state:
            await _require_agent(session, name)
        row = await (wait_for_node(session, name, state) if state else session.api.node(name))
        if "Up" in state:
            await wait_for_started_nodes(session, [name], f"{name} was started")
            row = await session.api.node(name)
        return await watch.show(row, lambda: [f"{name}: {row['state']}."])


async def _require_agent(session: Session, name: str) -> None:
    """The start of a stopped node is stored even if it has died since, but no wait would end."""
    row = await session.api.node(name)
    if row["state"] == "Down" and not row["connected"]:
        raise OperationFailed(ErrorCode.NODE_DOWN, describe_dead_node(name))


async def _is_cluster_stopped(session: Session) -> bool:
    return bool((await get_summary(session.api)).get("state") == "Stopped")


@node.command(epilog=examples("hvlab node stop node1"))
@api_command
async def stop(session: Session, name: Node, no_wait: NoWait = False) -> int:
    """Stop a node's cluster service. Its groups move to other nodes, then it goes Down.

    Its vote still counts towards the total, so this is refused if the cluster would lose quorum.
    """
    return await stop_or_start(session, name, "stop", () if no_wait else ("Down",))


@node.command(
    epilog=examples("hvlab node start node1", "hvlab node start node1 --clear-quarantine")
)
@api_command
async def start(
    session: Session,
    name: Node,
    ignore_persistent_state: IgnorePersistentState = False,
    clear_quarantine: Annotated[
        bool,
        typer.Option(
            "--clear-quarantine", help="End the node's quarantine now, and forget its dropouts."
        ),
    ] = False,
    no_wait: NoWait = False,
) -> int:
    """Start the cluster service on a stopped or quarantined node."""
    states = () if no_wait else ("Up", "Paused")
    body = start_body(ignore_persistent_state)
    action = "clear-quarantine" if clear_quarantine else "start"
    return await stop_or_start(session, name, action, states, body)


@node.command(epilog=examples("hvlab node weight node3 0", "hvlab node weight node3 1"))
@api_command
async def weight(
    session: Session,
    name: Node,
    votes: Annotated[
        int,
        typer.Argument(
            metavar="0|1", min=0, max=1, help="1 to give the node a vote, 0 to remove it."
        ),
    ],
) -> int:
    """Set whether a node has a quorum vote. It can host groups either way."""
    data = await session.api.patch(path("nodes", name), {"weight": votes})
    data = await require_applied(session, data, "/quorum", describe_pending_votes)
    session.show(data, lambda: quorum.quorum(data))
    return EXIT_OK


@node.command(epilog=examples("hvlab node rate node3 118MB/s", "hvlab node rate node3 0"))
@api_command
def rate(
    name: Node,
    limit: Annotated[
        str,
        typer.Argument(metavar="RATE", help="Bandwidth limit, such as 118MB/s; 0 for no limit."),
    ],
) -> Command:
    """Limit a node's total migration bandwidth, in and out. Applies to new migrations."""
    try:
        body = {"rate": parse_rate(limit)}
    except ValueError as exc:
        raise UsageError(str(exc)) from exc

    async def command(session: Session) -> int:
        row = await session.api.put(path("nodes", name, "migration-rate"), body)
        session.show(row, lambda: cluster.node(row))
        return EXIT_OK

    return command


@node.command("set", epilog=examples("hvlab node set node1 --numa-spanning off"))
@api_command
@setting_options(HOST_SETTINGS.values(), is_of_vm=False)
def change(name: Node, **settings: Given) -> Command:
    """Change a node's Hyper-V settings, and show them."""
    body = parse_settings(settings)

    async def command(session: Session) -> int:
        row = await session.api.patch(path("nodes", name, "settings"), body)
        lines = [f"{setting.label}: {row[key]}" for key, setting in HOST_SETTINGS.items()]
        session.show(row, lambda: lines)
        return EXIT_OK

    return command


@node.command(epilog=examples("hvlab node evict node3", "hvlab node evict node3 --yes --json"))
@api_command
def evict(
    prompter: Prompter,
    name: Node,
    yes: Annotated[
        bool,
        typer.Option("--yes", help="Skip the confirmation. Required in scripts and with --json."),
    ] = False,
) -> Command:
    """Permanently remove a node and its vote from the cluster."""
    url_path = path("nodes", name)
    confirm(prompter, yes, f"This permanently removes {name} from the cluster.", name)

    async def command(session: Session) -> int:
        async with watch_memory(session, node=name) as watch:
            await session.api.delete(url_path)
            result = {"node": name, "evicted": True}
            return await watch.show(result, lambda: [f"{name} was evicted."])

    return command


@node.command(epilog=examples("hvlab node clear node3 --yes"))
@api_command
def clear(
    prompter: Prompter,
    name: Node,
    yes: Annotated[
        bool,
        typer.Option("--yes", help="Skip the confirmation. Required in scripts and with --json."),
    ] = False,
) -> Command:
    """Make a node forget a cluster that this coordinator does not know, so that it can join."""
    url_path = path("nodes", name, "clear")
    consequence = f"This deletes the cluster configuration of {name}."
    confirm(prompter, yes, consequence, name)

    async def command(session: Session) -> int:
        data = await session.api.post(url_path)
        result = "was cleared" if data["cleared"] else "has no cluster configuration"
        session.show(data, lambda: [f"{name} {result}."])
        return EXIT_OK

    return command


@node.command(epilog=examples("hvlab node upgrade node1", "hvlab node upgrade node4 --to 2019"))
@api_command
async def upgrade(
    session: Session,
    name: Node,
    to: Annotated[
        Personality | None, typer.Option(help="Release to install. Default: the next one.")
    ] = None,
) -> int:
    """Install another release of Windows Server on a node that is drained or evicted.

    A member is upgraded in place, to the release after the cluster's functional level. A node in no
    cluster takes any release.
    """
    where = path("nodes", name, "installation")
    if to is None:
        now = Personality((await session.api.get(where))["personality"])
        if (to := now.successor) is None:
            raise UsageError(
                f"{name} runs Windows Server {now.release.title}, from which there is no rolling "
                "upgrade: evict it, and name a release with --to"
            )
    row = await session.api.patch(where, {"personality": to.value})
    session.show(row, lambda: [f"{row['node']} runs Windows Server {row['release']['title']}."])
    return EXIT_OK


def add_to(app: typer.Typer) -> None:
    app.add_typer(node, name="node")
