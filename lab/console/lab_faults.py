"""The console's faults for a lab of `hvlab up`. They do what `hvlab fault` does.

The list of active faults is read from the lab itself, so it includes those of the command line and
survives a restart of the console.
"""

import asyncio
import contextlib
import shlex
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from cli.errors import CliError
from console.live.faults import ActiveFault, Fault, FaultError, Observed, Target, TargetKind
from lab.errors import LabError
from lab.faults import san_admin, witness_folders
from lab.faults.container_ops import operations_for
from lab.faults.storage import SLOW_SAN_DELAY_S, WitnessDown
from lab.faults.wires import faults as links
from lab.home import LabRecord, ProgramRecord, find_record
from lab.net.fabric.layout import COMPOSE
from lab.net.netns import records
from lab.net.netns.cuts import Cut
from lab.process.procfs import is_frozen, is_running, stat
from lab.topology.san import SAN
from protocol.units import exact_bit_rate

LOSS_SHARE = 0.2
DELAY_S = 0.05
RATE_BYTES_PER_S = 100_000_000 // 8
SAN_TIMEOUT_S = 1.0

NO_RELAY = "Network faults need a lab that was started with hvlab up --relay or --fabric netns."
NO_SLOWDOWN = "Links between containers cannot be slowed: use hvlab up --fabric netns."

Step = Callable[[], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class _LinkFault:
    """A kind of link fault. `options` are the verb and the options of `hvlab fault`."""

    label: str
    effect: str
    options: tuple[str, ...]
    way: str = "both"
    share: float = 1.0
    slowdown: tuple[int, float] | None = None


_CUT = _LinkFault("Cut", "Drops all packets of {}.", ("cut",))
_IMPAIRMENTS = {
    "packet-loss": _LinkFault(
        "Lose 20 % of packets",
        "Drops a fifth of the packets of {}.",
        ("packet-loss", "--fraction", "20%"),
        share=LOSS_SHARE,
    ),
    "delay": _LinkFault(
        "Delay by 50 ms",
        "Delays the packets of {} by 50 ms.",
        ("slow", "--delay", "50ms"),
        slowdown=(0, DELAY_S),
    ),
    "limit-bandwidth": _LinkFault(
        "Limit to 100 Mbit/s",
        "Limits the bandwidth of {} to 100 Mbit/s.",
        ("slow", "--rate", "100Mbit/s"),
        slowdown=(RATE_BYTES_PER_S, 0.0),
    ),
}
_NODE_LINK_FAULTS = {
    "isolate": _LinkFault("Isolate", "Drops all packets to and from {}.", ("cut",)),
    "drop-outbound": _LinkFault(
        "Drop outbound packets", "Drops all packets that {} sends.", ("drop-outbound",), "out"
    ),
    "drop-inbound": _LinkFault(
        "Drop inbound packets", "Drops all packets sent to {}.", ("drop-inbound",), "in"
    ),
}


class LabFaults:
    """A `FaultBackend`. It rereads the lab's record, because restarts change the pids."""

    can_inject = True

    def __init__(self, lab: LabRecord) -> None:
        self._folder = lab.state_dir
        self._lock = asyncio.Lock()
        self._record = lab

    def offered(self, target: Target, observed: Observed) -> Sequence[Fault]:
        """Use the record as last read, because menus are rebuilt on every redraw."""
        with _as_fault_error():
            return [fault for fault, _ in _offers(self._record, target)]

    async def active(self, observed: Observed) -> Sequence[ActiveFault]:
        with _as_fault_error():
            return [fault for fault, _ in await _active(self._lab())]

    async def inject(self, fault: Fault) -> None:
        async with self._lock:
            with _as_fault_error():
                for offer, apply in _offers(self._lab(), fault.target):
                    if offer.name == fault.name:
                        if offer.unavailable:
                            raise FaultError(offer.unavailable)
                        await apply()
                        return
        raise FaultError(f"This fault no longer applies to {fault.target.title}: choose another.")

    async def heal(self, fault: ActiveFault) -> None:
        """Heal the fault, unless somebody already has."""
        async with self._lock:
            with _as_fault_error():
                for active, undo in await _active(self._lab()):
                    if active.key == fault.key:
                        await undo()

    def _lab(self) -> LabRecord:
        lab = find_record(self._folder)
        if lab is None or not lab.is_running():
            raise FaultError("The lab is not running: start it with hvlab up.")
        self._record = lab
        return lab


@contextlib.contextmanager
def _as_fault_error() -> Iterator[None]:
    try:
        yield
    except (LabError, CliError, OSError) as error:
        raise FaultError(str(error)) from error


def _command(*words: str) -> str:
    return shlex.join(["hvlab", "fault", *words])


def _operation(lab: LabRecord, verb: str, name: str, agent_only: bool = False) -> Step:
    return partial(operations_for(lab)[verb], lab, name, agent_only)


# ---- Faults on offer


def _offers(lab: LabRecord, target: Target) -> Iterator[tuple[Fault, Step]]:
    match target.kind:
        case TargetKind.NODE:
            yield from _process_offers(lab, target, lab.node(target.host))
            for name, kind in _NODE_LINK_FAULTS.items():
                yield _link_offer(lab, target, name, kind)
        case TargetKind.COORDINATOR:
            yield from _process_offers(lab, target, lab.coordinator(target.host))
        case TargetKind.NETWORK | TargetKind.INTERFACE:
            for name, kind in {"cut": _CUT, **_IMPAIRMENTS}.items():
                yield _link_offer(lab, target, name, kind)
        case TargetKind.DISK_PATH if lab.sans:
            yield from _path_offers(lab, target)
        case TargetKind.SAN if lab.sans:
            yield from _process_offers(lab, target, lab.san)
            command, undo = (_command("slow", SAN, "--delay", delay) for delay in ("200ms", "0"))
            effect = "Delays every command to the SAN by 200 ms."
            fault = Fault("slow-san", target, "Delay by 200 ms", effect, (command,), (undo,))
            yield fault, partial(san_admin.slow, lab, SLOW_SAN_DELAY_S)
        case TargetKind.WITNESS if witness_folders.online(lab.state_dir):
            effect = "Makes the witness unreachable for all nodes."
            fault = Fault("witness-down", target, "Take offline", effect)
            yield fault, WitnessDown(lab, "").apply
        case _:
            return


def _process_offers(
    lab: LabRecord, target: Target, program: ProgramRecord
) -> Iterator[tuple[Fault, Step]]:
    name, is_node = program.name, target.kind is TargetKind.NODE
    subject = f"{name} and its guests" if is_node else target.title
    kinds = [
        ("kill", "Kill", f"Kills {subject}, like a power failure.", "restart"),
        ("pause", "Freeze", f"Freezes {subject} without closing any connection.", "unpause"),
    ]
    if is_node:
        effect = f"Freezes the agent of {name}. Its guests pause themselves when the lease ends."
        kinds.append(("pause-agent", "Freeze the agent only", effect, "unpause"))
    dead = "" if is_running(program.process) else f"{name} is not running: heal it first."
    for verb, label, effect, undo in kinds:
        commands = (_command(verb, name),), (_command(undo, name),)
        apply = _operation(lab, verb.removesuffix("-agent"), name, verb == "pause-agent")
        yield Fault(verb, target, label, effect, *commands, dead), apply


def _link_offer(lab: LabRecord, target: Target, name: str, kind: _LinkFault) -> tuple[Fault, Step]:
    network = target.network or None
    hosts = [target.host] if target.host else _nodes_on(lab, target.network)
    scope = ("--network", network) if network else ()

    def apply() -> None:
        build = partial(links.build_cuts, lab, network=network, way=kind.way, share=kind.share)
        cuts = tuple(cut for host in hosts for cut in build(host))
        if kind.slowdown is not None:
            cuts = links.build_slowdowns(lab, cuts, *kind.slowdown)
        links.cut(lab, cuts)

    verb, *options = kind.options
    fault = Fault(
        name,
        target,
        kind.label,
        kind.effect.format(target.title if target.host else f"each node on {network}"),
        tuple(_command(verb, host, *scope, *options) for host in hosts),
        tuple(_command("heal", host, *scope) for host in hosts),
        _why_no_link_fault(lab, target, kind),
    )
    return fault, partial(asyncio.to_thread, apply)


def _nodes_on(lab: LabRecord, network: str) -> list[str]:
    return [node.name for node in lab.nodes if network in node.addresses]


def _why_no_link_fault(lab: LabRecord, target: Target, kind: _LinkFault) -> str:
    if lab.fabric == COMPOSE:
        return NO_SLOWDOWN if kind.slowdown else ""
    if lab.fabric == links.NETNS:
        return ""
    needed = {target.network} if target.network else set(lab.node(target.host).addresses)
    return "" if lab.relays and needed <= set(lab.relays[0].networks) else NO_RELAY


def _path_offers(lab: LabRecord, target: Target) -> Iterator[tuple[Fault, Step]]:
    node = lab.node(target.host)
    networks = [network for network in lab.san.addresses if network in node.addresses]
    for network in (None, *(networks if len(networks) > 1 else ())):
        scope = ("--node", node.name, *(("--network", network) if network else ()))
        fault = Fault(
            f"cut-san {network or ''}".strip(),
            target,
            f"Cut the path on {network}" if network else "Cut all paths",
            f"Resets the connections of {node.name} to the SAN"
            f"{f' on {network}' if network else ''}, and refuses new ones.",
            (_command("cut", SAN, *scope),),
            (_command("heal", SAN, *scope),),
        )
        yield fault, partial(san_admin.cut, lab, node.name, network)


# ---- Active faults


async def _active(lab: LabRecord) -> list[tuple[ActiveFault, Step]]:
    return [
        *_process_faults(lab),
        *_link_faults(lab),
        *await _san_faults(lab),
        *_witness_faults(lab),
    ]


def _is_paused(program: ProgramRecord) -> bool:
    now = stat(program.pid)
    return (now is not None and now.state in "Tt") or is_frozen(program.pid)


def _process_faults(lab: LabRecord) -> Iterator[tuple[ActiveFault, Step]]:
    programs: list[tuple[ProgramRecord, TargetKind]] = [
        *((node, TargetKind.NODE) for node in lab.nodes),
        *((one, TargetKind.COORDINATOR) for one in (*lab.coordinators, *lab.stores)),
        *((san, TargetKind.SAN) for san in lab.sans),
    ]
    for program, kind in programs:
        if not is_running(program.process):
            state, verb, operation = "is not running", "restart", "restart"
        elif _is_paused(program):
            state, verb, operation = "is frozen", "unpause", "resume"
        else:
            continue
        name = program.name
        target = Target(kind, "" if kind is TargetKind.SAN else name)
        fault = ActiveFault(f"{verb} {name}", target, f"{name} {state}", (_command(verb, name),))
        yield fault, _operation(lab, operation, name)


def _link_faults(lab: LabRecord) -> Iterator[tuple[ActiveFault, Step]]:
    """Yield one fault for cuts that differ only in the host or only in the network.

    They are merged if they cover the whole network or the whole node.
    """
    left = list(records.cuts(lab.state_dir))
    while left:
        cut = left[0]
        alike = [other for other in left if _effect(other) == _effect(cut)]
        of_host = [other for other in alike if other.host == cut.host]
        on_network = [other for other in alike if other.network == cut.network]
        networks = next((n.addresses for n in lab.programs if n.name == cut.host), {})
        if len(of_host) > 1 and {other.network for other in of_host} >= set(networks):
            cuts, target = of_host, Target(TargetKind.NODE, cut.host)
        elif {other.host for other in on_network} >= {cut.host, *_nodes_on(lab, cut.network)}:
            cuts, target = on_network, Target(TargetKind.NETWORK, network=cut.network)
        else:
            cuts, target = [cut], Target(TargetKind.INTERFACE, cut.host, cut.network)
        left = [other for other in left if other not in cuts]
        undo = tuple(_command("heal", one.host, "--network", one.network) for one in cuts)
        description = f"{target.title}: {_effect(cut)}"
        heal = partial(asyncio.to_thread, links.remove, lab, tuple(cuts))
        yield ActiveFault(description, target, description, undo), heal


def _effect(cut: Cut) -> str:
    """Describe a cut without its host and network."""
    if cut.rate_bytes_per_s:
        effect = f"limited to {exact_bit_rate(cut.rate_bytes_per_s)}"
    elif cut.delay_s:
        effect = f"delayed by {cut.delay_s * 1000:g} ms"
    else:
        effect = "cut" if cut.share >= 1 else f"loses {cut.share * 100:g} % of packets"
    scope = (
        {"both": "", "out": "outbound", "in": "inbound"}[cut.way],
        cut.peer and f"with {cut.peer}",
        cut.kind and f"class {cut.kind}",
        f"port {cut.port}" if cut.port else "",
    )
    return ", ".join(part for part in (effect, *scope) if part)


async def _san_faults(lab: LabRecord) -> list[tuple[ActiveFault, Step]]:
    """Ask the SAN. One that is dead, frozen or too busy to reply has nothing to add."""
    if not lab.sans or _is_paused(lab.san):
        return []
    try:
        async with asyncio.timeout(SAN_TIMEOUT_S):
            status = await san_admin.send_command(lab, do="show")
    except (LabError, CliError, TimeoutError):
        return []
    found: list[tuple[ActiveFault, Step]] = []
    refused = {path["from"] for path in status["cut"]}
    for node in lab.nodes:
        if cut := [network for network, address in node.addresses.items() if address in refused]:
            fault = ActiveFault(
                f"paths {node.name}",
                Target(TargetKind.DISK_PATH, node.name),
                f"{node.name} is cut off from the SAN on {', '.join(cut)}",
                (_command("heal", SAN, "--node", node.name),),
            )
            found.append((fault, partial(san_admin.heal, lab, node.name)))
    if delay_s := status.get("delay_s"):
        description = f"the SAN delays every command by {delay_s * 1000:g} ms"
        undo = (_command("slow", SAN, "--delay", "0"),)
        fault = ActiveFault("slow-san", Target(TargetKind.SAN), description, undo)
        found.append((fault, partial(san_admin.slow, lab, 0.0)))
    return found


def _witness_faults(lab: LabRecord) -> Iterator[tuple[ActiveFault, Step]]:
    if witness_folders.offline(lab.state_dir):
        fault = ActiveFault("witness-down", Target(TargetKind.WITNESS), "the witness is offline")
        yield fault, WitnessDown(lab, "").heal
