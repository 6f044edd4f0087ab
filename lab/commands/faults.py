"""`hvlab fault`: kill, pause and restart a lab's processes; cut, slow and heal its links."""

import random
import time
from collections.abc import Mapping
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from cli import docker_commands
from cli.errors import UsageError
from cli.io.client import Client
from cli.io.runner import LiveRunner, run
from cli.paths import path
from cli.session import CommonOptions, Json, examples
from lab.commands.fault_options import (
    AgentOnly,
    ClassOption,
    DirectionOption,
    NetworkOption,
    Peer,
    Port,
    given,
)
from lab.commands.labs import (
    LabName,
    as_in_lab,
    find_api,
    print_json,
    reach_lab,
    unreachable_compose_project,
)
from lab.faults.catalog import find
from lab.home import FAULT_LIST, LabRecord
from protocol.naming import same_name
from protocol.units import plural

Target = Annotated[
    str,
    typer.Argument(
        metavar="NODE|coordinator|san", help="Process to act on: a node, a coordinator or the SAN."
    ),
]
Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")]
LinkTarget = Annotated[
    str,
    typer.Argument(
        metavar="NODE|coordinator|san",
        help="Host whose links are affected; san means the paths to the SAN.",
    ),
]
NodeOption = Annotated[
    str | None, typer.Option("--node", help="With san: only this node's paths. Default: all nodes.")
]


class FaultsByName(TyperGroup):
    """Reads `hvlab fault NAME` as `hvlab fault add NAME`, unless NAME has a subcommand."""

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        is_fault = args[0] not in self.commands and find(args[0]) is not None
        return super().resolve_command(ctx, ["add", *args] if is_fault else args)


fault = typer.Typer(
    cls=FaultsByName,
    no_args_is_help=True,
    help="Inject faults: kill, pause or restart a process; cut or slow a network.",
)


PROCESS_RESULTS = {
    "kill": "was killed",
    "pause": "is paused",
    "resume": "was resumed",
    "restart": "was restarted",
}

NO_CLUSTER_TRAFFIC = 0
"""The role of a storage network."""

LINK_WORDS = {"packet-loss": "lose", "limit-bandwidth": "slow", "delay": "slow", "heal": "heal"}
"""The field `fault` of the JSON output, where it is not `cut`."""

LINK_RESULTS = {"cut": "Cut", "lose": "Lossy", "slow": "Slow", "heal": "Healed"}


def process_fault(
    word: str, target: str, name: str | None, as_json: bool, agent_only: bool = False
) -> None:
    if project := unreachable_compose_project():
        raise docker_commands.process_fault(project, word, target).error()
    record = reach_lab(name, may_be_stopped=word == "restart")  # all processes may be killed
    from lab.faults.active import ActiveFaults  # deferred: slow to import
    from lab.faults.programs import Kill, Pause

    target = _find_program(record, target)
    active = ActiveFaults(record)
    data: dict[str, Any] = {"fault": word, "target": target, "lab": record.name}
    if word in ("kill", "pause"):
        chosen = (Kill if word == "kill" else Pause)(record, target, agent_only=agent_only)
        listed_as = "pause-agent" if word == "pause" and agent_only else word
        options = given({"agent-only": agent_only and word == "kill"})
        data["id"] = run(active.inject(listed_as, target, [chosen], options))
        processes = chosen.processes
    else:
        processes = run(active.revive(word, target))
    pids = data["pids"] = [process.pid for process in processes]
    if as_json:
        print_json(data)
    else:
        typer.echo(f"{target} {PROCESS_RESULTS[word]} (pid {', '.join(map(str, pids))}).")


def _find_program(record: LabRecord, target: str) -> str:
    """Return the program with this name or role. An unknown name is left to the fault to refuse."""
    target = as_in_lab(record, target)
    if any(program.name == target for program in record.programs):
        return target
    from lab.faults.roles import is_role, resolve_targets  # deferred: slow to import

    if target == "minority":
        raise UsageError("minority may be several nodes: use hvlab fault add")
    if not is_role(target) and target != "coordinator":
        return target
    api = Client(",".join(coordinator.api for coordinator in record.coordinators))
    return str(run(resolve_targets(record, target, api, random.Random()))[0])


@fault.command("kill", epilog=examples("hvlab fault kill node2", "hvlab fault kill coordinator"))
def kill_command(
    target: Target, agent_only: AgentOnly = False, name: LabName = None, as_json: Json = False
) -> None:
    """Kill a node, a coordinator or the SAN with SIGKILL, and wait until it has exited.

    A node consists of its agent, fork server and guest processes.
    """
    process_fault("kill", target, name, as_json, agent_only)


@fault.command("pause", epilog=examples("hvlab fault pause node2 --agent-only"))
def pause_command(
    target: Target, agent_only: AgentOnly = False, name: LabName = None, as_json: Json = False
) -> None:
    """Freeze a node, a coordinator or the SAN with SIGSTOP. Undo with unpause."""
    process_fault("pause", target, name, as_json, agent_only)


@fault.command("pause-agent", epilog=examples("hvlab fault pause-agent node2"))
def pause_agent_command(target: Node, name: LabName = None, as_json: Json = False) -> None:
    """Freeze a node's agent with SIGSTOP, but not its guests. Same as pause --agent-only."""
    process_fault("pause", target, name, as_json, agent_only=True)


@fault.command("unpause", epilog=examples("hvlab fault unpause node2"))
@fault.command("resume", epilog=examples("hvlab fault unpause node2"), hidden=True)
def resume_command(target: Target, name: LabName = None, as_json: Json = False) -> None:
    """Resume a paused process with SIGCONT. Alias: resume."""
    process_fault("resume", target, name, as_json)


@fault.command("restart", epilog=examples("hvlab fault restart node2"))
def restart_command(target: Target, name: LabName = None, as_json: Json = False) -> None:
    """Restart a killed process with its previous state."""
    process_fault("restart", target, name, as_json)


@fault.command(
    "cut",
    epilog=examples(
        "hvlab fault cut san --node node2",
        "hvlab fault cut node1 --network migration",
        "hvlab fault cut node1 --peer node2 --direction out --class heartbeat",
    ),
)
def cut_command(
    target: LinkTarget,
    node: NodeOption = None,
    network: NetworkOption = None,
    peer: Peer = None,
    way: DirectionOption = "both",
    kind: ClassOption = None,
    port: Port = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Silently drop a host's traffic, or reset paths to the SAN. Undo with heal.

    Cutting a host's links needs the netns fabric, or loopback with hvlab up --relay.
    """
    if same_name(target, "san"):
        reject_link_options("cut", peer, kind, port)
        san_path_fault("cut", node, network, name, as_json)
    else:
        reject_path_options(node)
        link_fault("cut", target, link_scope(network, peer, way, kind, port), name, as_json)


def _cut_host(fault_name: str, target: str, name: str | None, as_json: bool) -> None:
    if same_name(target, "san"):
        san_path_fault("cut", None, None, name, as_json)
    else:
        link_fault(fault_name, target, {}, name, as_json)


@fault.command("isolate", epilog=examples("hvlab fault isolate node1"))
def isolate_command(target: Node, name: LabName = None, as_json: Json = False) -> None:
    """Drop all packets to and from a node until healed. Same as cut NODE."""
    _cut_host("isolate", target, name, as_json)


@fault.command("drop-outbound", epilog=examples("hvlab fault drop-outbound node1"))
def drop_outbound_command(target: Node, name: LabName = None, as_json: Json = False) -> None:
    """Drop all packets that a node sends until healed. Same as cut --direction out."""
    _cut_host("drop-outbound", target, name, as_json)


@fault.command("drop-inbound", epilog=examples("hvlab fault drop-inbound node1"))
def drop_inbound_command(target: Node, name: LabName = None, as_json: Json = False) -> None:
    """Drop all packets sent to a node until healed. Same as cut --direction in."""
    _cut_host("drop-inbound", target, name, as_json)


PACKET_LOSS_EXAMPLES = examples("hvlab fault packet-loss node1 --network csv --fraction 20%")


@fault.command("packet-loss", epilog=PACKET_LOSS_EXAMPLES)
@fault.command("lose", epilog=PACKET_LOSS_EXAMPLES, hidden=True)
def lose_command(
    target: LinkTarget,
    share: Annotated[
        str,
        typer.Option(
            "--fraction", "--share", help="Fraction of packets to drop, such as 20% or 0.2."
        ),
    ] = "20%",
    network: NetworkOption = None,
    peer: Peer = None,
    way: DirectionOption = "both",
    kind: ClassOption = None,
    port: Port = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Drop a fraction of a host's packets until healed. Alias: lose.

    TCP connections see the loss as delay. Needs the netns fabric, or loopback with hvlab up
    --relay.
    """
    from lab.topology.values import parse_fraction  # deferred: slow to import

    try:
        lost = parse_fraction(share)
    except ValueError as exc:
        raise typer.BadParameter(str(exc)) from exc
    if not lost:
        raise typer.BadParameter("--fraction 0 drops nothing: choose a larger value, such as 20%")
    scope = link_scope(network, peer, way, kind, port)
    link_fault("packet-loss", target, scope | {"fraction": share}, name, as_json)


@fault.command("list", epilog=examples("hvlab fault list", "hvlab fault list --json"))
def list_command(name: LabName = None, as_json: Json = False) -> None:
    """List the lab's active and armed faults, whoever injected them.

    For the faults that you can inject, see hvlab fault --list.
    """
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    record = _running_lab(name)
    listing = run(ActiveFaults(record).current())
    faults = sorted(listing.faults, key=lambda listed: listed.id)
    if as_json:
        rows = [listed.public() for listed in faults]
        missed = [{"id": fault_id, "fault": text} for fault_id, text in listing.missed.items()]
        print_json(
            {"lab": record.name, "faults": rows, "history": listing.history, "missed": missed}
        )
        return
    typer.echo(f"{'ID':<4}{'STATE':<10}{'SINCE':<10}FAULT" if faults else "No fault is active.")
    for listed in faults:
        since = time.strftime("%T", time.localtime(listed.since)) if listed.since else "-"
        typer.echo(f"{listed.id:<3} {listed.state:<10}{since:<10}{listed}")


def _running_lab(name: str | None) -> LabRecord:
    """Return the lab, unless it was stopped. Faults may have killed all of its programs."""
    record = reach_lab(name, may_be_stopped=True)
    if not record.is_running() and not (record.state_dir / FAULT_LIST).exists():
        find_api(record.name)  # raises an error that says how to resume it
    return record


@fault.command(
    "heal",
    epilog=examples(
        "hvlab fault heal san --node node2", "hvlab fault heal node1", "hvlab fault heal --all"
    ),
)
def heal_command(
    target: LinkTarget = "",
    ids: Annotated[
        list[int] | None,
        typer.Option("--id", help="Heal this fault of hvlab fault list. Can be repeated."),
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="Heal every fault.")] = False,
    node: NodeOption = None,
    network: NetworkOption = None,
    peer: Peer = None,
    way: DirectionOption = "both",
    kind: ClassOption = None,
    port: Port = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Heal one fault, all faults, or a host's links and SAN paths that match the options."""
    scope = link_scope(network, peer, way, kind, port)
    if [bool(target), bool(ids), everything].count(True) != 1 or (not target and (scope or node)):
        raise UsageError("pass either a host with its options, or --id, or --all")
    if not target:
        heal_listed(ids or None, name, as_json)
    elif same_name(target, "san"):
        reject_link_options("heal", peer, kind, port)
        san_path_fault("heal", node, network, name, as_json)
    else:
        reject_path_options(node)
        link_fault("heal", target, scope, name, as_json)


def heal_listed(ids: list[int] | None, name: str | None, as_json: bool) -> None:
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    record = _running_lab(name)
    healed = run(ActiveFaults(record).heal(ids))
    if as_json:
        rows = [listed.public() for listed in healed]
        print_json({"fault": "heal", "lab": record.name, "healed": rows})
        return
    lines = [f"Healed fault {listed.id}: {listed}." for listed in healed]
    typer.echo("\n".join(lines) or "Nothing was left to heal.")


def reject_link_options(word: str, peer: str | None, kind: str | None, port: int | None) -> None:
    if peer or kind or port:
        raise typer.BadParameter(
            f"fault {word} san applies to whole paths: omit --peer, --class and --port"
        )


def reject_path_options(node: str | None) -> None:
    if node is not None:
        raise typer.BadParameter(
            "--node applies only to the SAN: use --peer to name the other end of a link"
        )


def link_scope(
    network: str | None, peer: str | None, way: str, kind: str | None, port: int | None
) -> dict[str, Any]:
    peer = peer or None
    return given({"network": network, "peer": peer, "direction": way, "class": kind, "port": port})


def spelt_as_in_lab(record: LabRecord, options: Mapping[str, Any]) -> dict[str, Any]:
    return {
        option: as_in_lab(record, value) if option in ("network", "node", "peer") else value
        for option, value in options.items()
    }


def link_fault(
    fault_name: str, target: str, options: Mapping[str, Any], name: str | None, as_json: bool
) -> None:
    """Apply a link fault or, with the name `heal`, remove every rule that a cut would cover."""
    from lab.faults.active import ActiveFaults  # deferred: slow to import
    from lab.faults.live import create_fault
    from lab.faults.network import LinkFault
    from lab.faults.options import parse_options
    from lab.faults.wires.faults import cuts_as_data, describe_cut
    from lab.net.netns import records
    from lab.net.netns.cuts import Cut

    if fault_name in ("cut", "isolate", "heal") and options.keys() <= {"network"}:
        refuse_in_container(fault_name, target, options.get("network"), storage=False)
    word = LINK_WORDS.get(fault_name, "cut")
    record = reach_lab(name)
    if not target or (target.isdecimal() and all(host.name != target for host in record.programs)):
        raise UsageError(f"{target!r} is not a host: name one, or heal a listed fault with --id")
    target = _find_program(record, target)
    options = spelt_as_in_lab(record, options)
    kind = "cut" if word == "heal" else fault_name
    chosen = create_fault(record, kind, target, **parse_options(options))
    assert isinstance(chosen, LinkFault)
    requested = chosen.rules
    active = ActiveFaults(record)
    data: dict[str, Any] = {"fault": word, "target": target, "lab": record.name}

    def is_covered(_fault: object, effect: object) -> bool:
        return isinstance(effect, Cut) and any(rule.covers(effect) for rule in requested)

    if word == "heal":
        run(active.undo(is_covered))
    else:
        data["id"] = run(active.inject(fault_name, target, [chosen], options))
    cuts = records.cuts(record.state_dir)
    if as_json:
        print_json({**data, "cuts": cuts_as_data(cuts)})
        return
    typer.echo(f"{LINK_RESULTS[word]}: {'; '.join(map(describe_cut, requested))}.")
    if word == "heal":
        for cut in cuts:
            typer.echo(f"Still active: {describe_cut(cut)}.")
        for listed in active.stored().faults:
            if listed.holder is not None:
                typer.echo(f"Still {listed.state}: {listed}. Heal it with --id {listed.id}.")


@fault.command(
    "slow",
    epilog=examples(
        "hvlab fault slow san --delay 50ms",
        "hvlab fault slow node1 --network migration --rate 100Mbit/s --delay 20ms",
    ),
)
def slow_command(
    target: LinkTarget,
    delay: Annotated[
        str | None,
        typer.Option(
            "--delay", help="Added delay, such as 20ms. For the SAN, 0 removes the delay."
        ),
    ] = None,
    rate: Annotated[
        str | None,
        typer.Option("--rate", metavar="RATE", help="Bandwidth limit, such as 100Mbit/s."),
    ] = None,
    network: NetworkOption = None,
    peer: Peer = None,
    way: DirectionOption = "both",
    kind: ClassOption = None,
    port: Port = None,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Limit or delay a host's links until healed, or delay every command to the SAN."""
    slower = parse_slowdown(rate, delay)
    if same_name(target, "san"):
        reject_link_options("slow", peer, kind, port)
        if delay is None or rate or network:
            raise typer.BadParameter(
                "fault slow san needs --delay, and takes neither --rate nor --network"
            )
        slow_san(slower[1], name, as_json)
        return
    if not any(slower):
        raise typer.BadParameter("pass --rate (such as 100Mbit/s), --delay (such as 20ms) or both")
    scope = link_scope(network, peer, way, kind, port)
    scope |= given({"rate": rate or None, "delay": delay if slower[1] else None})
    link_fault("limit-bandwidth" if rate else "delay", target, scope, name, as_json)


def parse_slowdown(rate: str | None, delay: str | None) -> tuple[int, float]:
    """Parse into (bytes per second, seconds). A delay without a unit is in seconds."""
    from lab.faults.options import with_unit  # deferred: slow to import
    from lab.topology.values import parse_delay, parse_link_rate

    delay = delay and with_unit(delay)
    try:
        return parse_link_rate(rate) if rate else 0, parse_delay(delay) if delay else 0.0
    except ValueError as exc:
        raise typer.BadParameter(str(exc)) from exc


def slow_san(delay_s: float, name: str | None, as_json: bool) -> None:
    from lab.faults.active import ActiveFaults  # deferred: slow to import
    from lab.faults.effects import SanDelay
    from lab.faults.storage import SlowSan

    record = _lab_with_san(name)
    active = ActiveFaults(record)
    data = {"fault": "slow", "target": "san", "lab": record.name, "delay_s": delay_s}
    if delay_s:
        chosen = SlowSan(record, "san", delay_s=delay_s)
        data["id"] = run(active.inject("slow-san", "", [chosen], {"delay": f"{delay_s:g}s"}))
    else:
        run(active.current())  # detects a delay that is not listed
        run(active.undo(lambda _fault, effect: isinstance(effect, SanDelay)))
    if as_json:
        print_json(data)
    else:
        typer.echo(f"Every command to the SAN is now delayed by {delay_s:g} s.")


def san_path_fault(
    word: str,
    node: str | None,
    network: str | None,
    name: str | None,
    as_json: bool,
) -> None:
    from lab.faults import san_admin
    from lab.faults.active import ActiveFaults
    from lab.faults.storage import CutSan

    if node is not None:
        refuse_in_container(word, node, network, storage=True)
    record = _lab_with_san(name)
    node, network = node and as_in_lab(record, node), network and as_in_lab(record, network)
    sources = san_admin.source_addresses(record, node, network)
    chosen = CutSan(record, node or "", network=network)
    active = ActiveFaults(record)
    data: dict[str, Any] = {"fault": word, "target": "san", "lab": record.name, "from": sources}
    if word == "cut":
        options = given({"network": network})
        data["id"] = run(active.inject("cut-san", node or "", [chosen], options))
    else:
        run(active.current())  # detects a cut that is not listed
        run(active.undo(lambda _fault, effect: effect in chosen.effects()))
    closed = chosen.closed
    if as_json:
        print_json({**data, "closed": closed} if word == "cut" else data)
    elif word == "cut":
        typer.echo(
            f"Cut {plural(len(sources), 'path')} to the SAN and reset "
            f"{plural(closed, 'connection')}."
        )
    else:
        typer.echo(f"Restored {plural(len(sources), 'path')} to the SAN.")


def refuse_in_container(word: str, node: str, network: str | None, *, storage: bool) -> None:
    """In a Compose lab, raise NeedsEngine with the commands that cut or heal a node's networks."""
    if not (project := unreachable_compose_project()):
        return
    api = Client(LiveRunner().api_for(CommonOptions()))
    row = run(api.node(node))
    rows = [run(api.get(path("networks", network)))] if network else run(api.get("/networks"))
    wanted = {
        network_row["name"]
        for network_row in rows
        if not storage or network_row["role"] == NO_CLUSTER_TRAFFIC
    }
    addresses = {name: at for name, at in row["addresses"].items() if name in wanted}
    if addresses:
        cut = docker_commands.network_fault(project, row["name"], addresses)
        raise (docker_commands.ManualFault(cut.heal) if word == "heal" else cut).error()


def _lab_with_san(name: str | None) -> LabRecord:
    record = reach_lab(name)
    _ = record.san  # raises if the lab has no SAN
    return record


def add_to(app: typer.Typer) -> None:
    app.add_typer(fault, name="fault")
