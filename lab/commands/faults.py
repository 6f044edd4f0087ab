"""`hvlab fault`: kill, pause and restart a lab's processes; cut, slow and heal its links.

The subcommands that inject are aliases of `hvlab fault add`, with output of their own.
"""

import random
import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated, Any

import typer
from typer.core import TyperGroup

from cli import docker_commands
from cli.errors import EXIT_FAILED, UsageError
from cli.io.client import Client
from cli.io.runner import LiveRunner, run
from cli.paths import path
from cli.session import CommonOptions, Json, NoWait, examples
from lab.commands.fault_adding import (
    HEALED,
    Added,
    add_fault,
    choose_fault,
    print_result,
    spelt_as_in_lab,
    wait_for_recovery,
)
from lab.commands.fault_options import (
    ALIAS_TIMING_OPTIONS,
    LINK_OPTIONS,
    ONE_WAY_OPTIONS,
    AgentOnly,
    given,
    with_options,
)
from lab.commands.labs import (
    LabName,
    as_in_lab,
    find_api,
    print_json,
    reach_lab,
    unreachable_compose_project,
)
from lab.common.errors import UnknownNode
from lab.faults.catalog import CATALOG
from lab.process.home import FAULT_LIST, LabRecord
from protocol.naming import same_name
from protocol.units import plural

if TYPE_CHECKING:
    from lab.faults.scope import HealScope
    from lab.net.fabric.cuts import Cut

Options = Mapping[str, Any]
Target = Annotated[
    str,
    typer.Argument(
        metavar="NODE|coordinator|san", help="Process to act on: a node, a coordinator or the SAN."
    ),
]
Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")]
NodeOrVm = Annotated[str, typer.Argument(metavar="NODE|VM", help="Name of the node or Linux VM.")]
LinkTarget = Annotated[
    str,
    typer.Argument(
        metavar="NODE|VM|coordinator|san",
        help="Host or Linux VM whose links are affected; san means the paths to the SAN.",
    ),
]
NodeOption = Annotated[
    str | None, typer.Option("--node", help="With san: only this node's paths. Default: all nodes.")
]


class FaultsByName(TyperGroup):
    """Reads `hvlab fault NAME` as `hvlab fault add NAME`, unless NAME has a subcommand."""

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        is_fault = args[0] not in self.commands and CATALOG.get(args[0]) is not None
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

LINK_WORDS = {"packet-loss": "lose", "limit-bandwidth": "slow", "delay": "slow"}
"""The field `fault` of the JSON output, where it is not `cut`."""

LINK_RESULTS = {"cut": "Cut", "lose": "Lossy", "slow": "Slow"}


def _add(record: LabRecord, fault_name: str, target: str, options: Options, as_json: bool) -> Added:
    """Do what `hvlab fault add` does. With --at, also print what it prints, and exit."""
    chosen = choose_fault(record, fault_name, target, options)
    # These commands have always accepted paths to the SAN that no connection uses yet.
    added = add_fault(record, chosen, target, options, verifies=False)
    if chosen.trigger is None:
        return added
    data = {"fault": fault_name, "target": target, "id": added["id"]}
    print_result(record, data, f"Armed fault {added['id']}: {chosen}.", as_json)
    raise typer.Exit


def _lab_of_process(word: str, target: str, name: str | None) -> LabRecord:
    if project := unreachable_compose_project():
        raise docker_commands.process_fault(project, word, target).error()
    return reach_lab(name, may_be_stopped=word == "restart")  # all processes may be killed


def process_fault(
    fault_name: str, target: str, options: Options, name: str | None, as_json: bool
) -> None:
    word = fault_name.removesuffix("-agent")
    record = _lab_of_process(word, target, name)
    from lab.faults.process_ops import find_program  # deferred: slow to import

    if not _is_role(record, target):
        try:
            find_program(record, as_in_lab(record, target))  # an unknown name is a usage error
        except UnknownNode:
            from lab.faults.vm_targets import refuse_vm  # deferred: slow to import

            run(refuse_vm(record, word, target, UnknownNode))
            raise
    added = _add(record, fault_name, target, options, as_json)
    data = {"fault": word, "target": added["target"], "id": added["id"], "pids": added["pids"]}
    _print_processes(record, data, as_json)


def revive(word: str, target: str, name: str | None, as_json: bool, no_wait: bool) -> None:
    record = _lab_of_process(word, target, name)
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    target = _find_program(record, target)
    pids = [process.pid for process in run(ActiveFaults(record).revive(word, target))]
    if not no_wait:
        run(wait_for_recovery(record, f"{target} {PROCESS_RESULTS[word]}"))
    _print_processes(record, {"fault": word, "target": target, "pids": pids}, as_json)


def _print_processes(record: LabRecord, data: Mapping[str, Any], as_json: bool) -> None:
    pids = ", ".join(map(str, data["pids"]))
    text = f"{data['target']} {PROCESS_RESULTS[data['fault']]} (pid {pids})."
    print_result(record, data, text, as_json)


def _is_role(record: LabRecord, target: str) -> bool:
    target = as_in_lab(record, target)
    if any(program.name == target for program in record.programs):
        return False
    from lab.faults.roles import is_role  # deferred: slow to import

    return is_role(target) or target == "coordinator"


def _find_program(record: LabRecord, target: str) -> str:
    """Return the program with this name or role. An unknown name is left to the fault to refuse."""
    target = as_in_lab(record, target)
    if not _is_role(record, target):
        return target
    from lab.faults.roles import resolve_targets  # deferred: slow to import

    if target == "minority":
        raise UsageError("minority is chosen at random: name a node, or heal the fault with --id")
    api = Client(",".join(coordinator.api for coordinator in record.coordinators))
    return str(run(resolve_targets(record, target, api, random.Random()))[0])


@fault.command("kill", epilog=examples("hvlab fault kill node2", "hvlab fault kill coordinator"))
@with_options(ALIAS_TIMING_OPTIONS)
def kill_command(
    target: Target,
    agent_only: AgentOnly = False,
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Kill a node, a coordinator or the SAN with SIGKILL, and wait until it has exited.

    A node consists of its agent, fork server and guest processes.
    """
    process_fault("kill", target, given({"agent-only": agent_only, **options}), name, as_json)


@fault.command("pause", epilog=examples("hvlab fault pause node2 --agent-only"))
@with_options(ALIAS_TIMING_OPTIONS)
def pause_command(
    target: Target,
    agent_only: AgentOnly = False,
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Freeze a node, a coordinator or the SAN with SIGSTOP. Undo with unpause."""
    process_fault("pause-agent" if agent_only else "pause", target, options, name, as_json)


@fault.command("pause-agent", epilog=examples("hvlab fault pause-agent node2"))
@with_options(ALIAS_TIMING_OPTIONS)
def pause_agent_command(
    target: Node, *, options: Options, name: LabName = None, as_json: Json = False
) -> None:
    """Freeze a node's agent with SIGSTOP, but not its guests. Same as pause --agent-only."""
    process_fault("pause-agent", target, options, name, as_json)


@fault.command("unpause", epilog=examples("hvlab fault unpause node2"))
def resume_command(
    target: Target, no_wait: NoWait = False, name: LabName = None, as_json: Json = False
) -> None:
    """Resume a paused process with SIGCONT.

    If no other fault is active, wait until the cluster has settled.
    """
    revive("resume", target, name, as_json, no_wait)


@fault.command("restart", epilog=examples("hvlab fault restart node2"))
def restart_command(
    target: Target, no_wait: NoWait = False, name: LabName = None, as_json: Json = False
) -> None:
    """Restart a killed process with its previous state.

    If no other fault is active, wait until the cluster has settled.
    """
    revive("restart", target, name, as_json, no_wait)


@fault.command(
    "cut",
    epilog=examples(
        "hvlab fault cut san --node node2",
        "hvlab fault cut node1 --network migration",
        "hvlab fault cut node1 --peer node2 --direction out --class heartbeat",
    ),
)
@with_options(LINK_OPTIONS, ALIAS_TIMING_OPTIONS)
def cut_command(
    target: LinkTarget,
    node: NodeOption = None,
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Silently drop a host's traffic, or reset paths to the SAN. Undo with heal.

    Cutting a host's links needs the netns fabric, or loopback with hvlab up --relay.
    """
    if same_name(target, "san"):
        cut_san(node, options, name, as_json)
    else:
        reject_path_options(node)
        link_fault("cut", target, options, name, as_json)


def _cut_host(
    fault_name: str, target: str, options: Options, name: str | None, as_json: bool
) -> None:
    if same_name(target, "san"):
        cut_san(None, options, name, as_json)
    else:
        link_fault(fault_name, target, options, name, as_json)


@fault.command("isolate", epilog=examples("hvlab fault isolate node1"))
@with_options(LINK_OPTIONS, ALIAS_TIMING_OPTIONS)
def isolate_command(
    target: NodeOrVm, *, options: Options, name: LabName = None, as_json: Json = False
) -> None:
    """Drop all packets to and from a node until healed. Same as cut NODE."""
    _cut_host("isolate", target, options, name, as_json)


@fault.command("drop-outbound", epilog=examples("hvlab fault drop-outbound node1"))
@with_options(ONE_WAY_OPTIONS, ALIAS_TIMING_OPTIONS)
def drop_outbound_command(
    target: NodeOrVm, *, options: Options, name: LabName = None, as_json: Json = False
) -> None:
    """Drop all packets that a node sends until healed. Same as cut --direction out."""
    _cut_host("drop-outbound", target, options, name, as_json)


@fault.command("drop-inbound", epilog=examples("hvlab fault drop-inbound node1"))
@with_options(ONE_WAY_OPTIONS, ALIAS_TIMING_OPTIONS)
def drop_inbound_command(
    target: NodeOrVm, *, options: Options, name: LabName = None, as_json: Json = False
) -> None:
    """Drop all packets sent to a node until healed. Same as cut --direction in."""
    _cut_host("drop-inbound", target, options, name, as_json)


PACKET_LOSS_EXAMPLES = examples("hvlab fault packet-loss node1 --network csv --fraction 20%")


@fault.command("packet-loss", epilog=PACKET_LOSS_EXAMPLES)
@with_options(LINK_OPTIONS, ALIAS_TIMING_OPTIONS)
def lose_command(
    target: LinkTarget,
    share: Annotated[
        str,
        typer.Option("--fraction", help="Fraction of packets to drop, such as 20% or 0.2."),
    ] = "20%",
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Drop a fraction of a host's packets until healed.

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
    link_fault("packet-loss", target, {**options, "fraction": share}, name, as_json)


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
@with_options(LINK_OPTIONS)
def heal_command(
    target: LinkTarget = "",
    ids: Annotated[
        list[int] | None,
        typer.Option("--id", help="Heal this fault of hvlab fault list. Can be repeated."),
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="Heal every fault.")] = False,
    node: NodeOption = None,
    no_wait: NoWait = False,
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Heal one fault, all faults, or the faults of a host's links that match the options.

    With san, heal its paths and its delay. Faults that still affect the host are listed. If no
    fault is left, wait until the cluster has settled.
    """
    scope = _without_empty_peer(options)
    if [bool(target), bool(ids), everything].count(True) != 1 or (not target and (scope or node)):
        raise UsageError("pass either a host with its options, or --id, or --all")
    if not target:
        heal_listed(ids or None, name, as_json, no_wait)
    elif same_name(target, "san"):
        heal_san(node, scope, name, as_json, no_wait)
    else:
        reject_path_options(node)
        heal_host(target, scope, name, as_json, no_wait)


def heal_listed(ids: list[int] | None, name: str | None, as_json: bool, no_wait: bool) -> None:
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    record = _running_lab(name)
    healed = run(ActiveFaults(record).heal(ids))
    if not no_wait:
        run(wait_for_recovery(record, HEALED))
    if as_json:
        rows = [listed.public() for listed in healed]
        print_json({"fault": "heal", "lab": record.name, "healed": rows})
        return
    lines = [f"Healed fault {listed.id}: {listed}." for listed in healed]
    typer.echo("\n".join(lines) or "Nothing was left to heal.")


def reject_link_options(word: str, options: Options) -> None:
    if any(map(options.get, ("peer", "class", "port"))):
        raise typer.BadParameter(
            f"fault {word} san applies to whole paths: omit --peer, --class and --port"
        )


def reject_path_options(node: str | None) -> None:
    if node is not None:
        raise typer.BadParameter(
            "--node applies only to the SAN: use --peer to name the other end of a link"
        )


def _without_empty_peer(options: Options) -> Options:
    return {option: value for option, value in options.items() if value or option != "peer"}


def _timing(options: Options) -> Options:
    return {option: value for option, value in options.items() if option in ALIAS_TIMING_OPTIONS}


def _links_of(record: LabRecord, host: str, options: Options) -> "tuple[Cut, ...]":
    """Return the selected links of a host or VM. An unknown name is a usage error."""
    from lab.faults.live import create_fault  # deferred: slow to import
    from lab.faults.network import LinkFault
    from lab.faults.options import parse_options

    if not host or (host.isdecimal() and all(known.name != host for known in record.programs)):
        raise UsageError(f"{host!r} is not a host: name one, or heal a listed fault with --id")
    parameters = parse_options(spelt_as_in_lab(record, options))
    links = create_fault(record, "cut", as_in_lab(record, host), **parameters)
    assert isinstance(links, LinkFault)
    run(links.find_vms())
    return links.rules


def link_fault(
    fault_name: str, target: str, options: Options, name: str | None, as_json: bool
) -> None:
    from lab.faults.wires.faults import cuts_as_data  # deferred: slow to import
    from lab.net.netns import records

    options = _without_empty_peer(options)
    if fault_name in ("cut", "isolate") and options.keys() <= {"network"}:
        refuse_in_container(fault_name, target, options.get("network"), storage=False)
    record = reach_lab(name)
    if not _is_role(record, target):
        _links_of(record, target, options)
    added = _add(record, fault_name, target, options, as_json)
    word = LINK_WORDS.get(fault_name, "cut")
    cuts = cuts_as_data(records.all_cuts(record.state_dir))
    data = {"fault": word, "target": added["target"], "id": added["id"], "cuts": cuts}
    print_result(record, data, f"{LINK_RESULTS[word]}: {'; '.join(added['rules'])}.", as_json)


def heal_host(
    target: str, options: Options, name: str | None, as_json: bool, no_wait: bool
) -> None:
    from lab.faults.scope import HealScope  # deferred: slow to import
    from lab.net.fabric.cuts import describe_cut

    if options.keys() <= {"network"}:
        refuse_in_container("heal", target, options.get("network"), storage=False)
    record = reach_lab(name)
    host = _find_program(record, target)
    scope = HealScope(host, _links_of(record, host, options), is_whole=not options)
    subject = "; ".join(map(describe_cut, scope.links))
    _heal_within(record, scope, subject, {}, as_json, no_wait)


def heal_san(
    node: str | None, options: Options, name: str | None, as_json: bool, no_wait: bool
) -> None:
    from lab.faults.scope import HealScope  # deferred: slow to import
    from lab.net.fabric.cuts import Cut

    record, sources = _san_paths("heal", node, options, name)
    network = spelt_as_in_lab(record, options).get("network")
    peer = as_in_lab(record, node) if node else ""
    networks = [network] if network else record.san.addresses
    links = [Cut(host="san", network=on, peer=peer) for on in networks]
    scope = HealScope("san", links, is_whole=not node and not network)
    subject = f"{plural(len(sources), 'path')} to the SAN"
    _heal_within(record, scope, subject, {"from": sources}, as_json, no_wait)


def _heal_within(
    record: LabRecord,
    scope: "HealScope",
    subject: str,
    more: Mapping[str, Any],
    as_json: bool,
    no_wait: bool,
) -> None:
    """Heal the scope, and call it healed only if no fault affects it any more."""
    from lab.faults.active import ActiveFaults  # deferred: slow to import
    from lab.faults.wires.faults import cuts_as_data
    from lab.net.fabric.cuts import describe_cut
    from lab.net.netns import records

    active = ActiveFaults(record)
    had_fault, remaining = run(active.heal_within(scope))
    if not no_wait:
        run(wait_for_recovery(record, HEALED))
    cuts = records.all_cuts(record.state_dir)
    is_san = scope.host == "san"
    if remaining:
        lines = [f"{'Partly' if had_fault else 'Not'} healed: {subject}."]
    else:
        lines = [f"Restored {subject}." if is_san else f"Healed: {subject}."]
    shown = remaining
    if not is_san:
        lines += [f"Still active: {describe_cut(cut)}." for cut in cuts]
        shown = [
            listed for listed in active.stored().faults if listed.holder or listed in remaining
        ]
    lines += [f"Still {listed.state}: {listed}. Heal it with --id {listed.id}." for listed in shown]
    data = {
        "fault": "heal",
        "target": scope.host,
        "cuts": cuts_as_data(cuts),
        "remaining": [listed.public() for listed in remaining],
        **more,
    }
    print_result(record, data, "\n".join(lines), as_json)
    if remaining and not had_fault:
        raise typer.Exit(EXIT_FAILED)


@fault.command(
    "slow",
    epilog=examples(
        "hvlab fault slow san --delay 50ms",
        "hvlab fault slow node1 --network migration --rate 100Mbit/s --delay 20ms",
    ),
)
@with_options(LINK_OPTIONS, ALIAS_TIMING_OPTIONS)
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
    *,
    options: Options,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Limit or delay a host's links until healed, or delay every command to the SAN."""
    slower = parse_slowdown(rate, delay)
    if same_name(target, "san"):
        reject_link_options("slow", options)
        if delay is None or rate or options.get("network"):
            raise typer.BadParameter(
                "fault slow san needs --delay, and takes neither --rate nor --network"
            )
        slow_san(slower[1], _timing(options), name, as_json)
        return
    if not any(slower):
        raise typer.BadParameter("pass --rate (such as 100Mbit/s), --delay (such as 20ms) or both")
    scope = given({**options, "rate": rate or None, "delay": delay if slower[1] else None})
    link_fault("limit-bandwidth" if rate else "delay", target, scope, name, as_json)


def parse_slowdown(rate: str | None, delay: str | None) -> tuple[int, float]:
    """Parse into (bytes per second, seconds)."""
    from lab.faults.options import parse_fault_delay  # deferred: slow to import
    from lab.topology.values import parse_link_rate

    try:
        return parse_link_rate(rate) if rate else 0, parse_fault_delay(delay) if delay else 0.0
    except ValueError as exc:
        raise typer.BadParameter(str(exc)) from exc


def slow_san(delay_s: float, timing: Options, name: str | None, as_json: bool) -> None:
    from lab.faults.active import ActiveFaults  # deferred: slow to import

    record = _lab_with_san(name)
    data = {"fault": "slow", "target": "san", "delay_s": delay_s}
    if delay_s:
        seconds = f"{delay_s:.12f}".rstrip("0").rstrip(".")  # a time cannot have an exponent
        data["id"] = _add(record, "slow-san", "", {"delay": f"{seconds}s", **timing}, as_json)["id"]
    elif timing:
        raise UsageError("--delay 0 removes the delay at once: leave out --for and --at")
    else:
        active = ActiveFaults(record)
        faults = run(active.current()).faults
        run(
            active.heal(
                [listed.id for listed in faults if listed.name == "slow-san" and listed.effects]
            )
        )
    print_result(
        record, data, f"Every command to the SAN is now delayed by {delay_s:g} s.", as_json
    )


def _san_paths(
    word: str, node: str | None, options: Options, name: str | None
) -> tuple[LabRecord, list[str]]:
    """Return the lab, and the nodes' addresses on the selected paths."""
    from lab.faults.san_admin import source_addresses  # deferred: slow to import

    reject_link_options(word, options)
    network = options.get("network")
    if node is not None:
        refuse_in_container(word, node, network, storage=True)
    record = _lab_with_san(name)
    node = node and as_in_lab(record, node)
    return record, source_addresses(record, node, network and as_in_lab(record, network))


def cut_san(node: str | None, options: Options, name: str | None, as_json: bool) -> None:
    record, sources = _san_paths("cut", node, options, name)
    options = given({"network": options.get("network"), **_timing(options)})
    added = _add(record, "cut-san", node or "", options, as_json)
    closed = added["closed"]
    data = {"fault": "cut", "target": "san", "from": sources, "id": added["id"], "closed": closed}
    text = (
        f"Cut {plural(len(sources), 'path')} to the SAN and reset {plural(closed, 'connection')}."
    )
    print_result(record, data, text, as_json)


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
