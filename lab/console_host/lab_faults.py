"""The console's faults: menus for `LIVE_FAULTS`, and the lab's list of active faults."""

import contextlib
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from console.live.faults import (
    ActiveFault,
    Fault,
    FaultError,
    LinkChange,
    Observed,
    Target,
    TargetKind,
)
from console.live.timeline import FAULT, HEALED, Entry
from lab.common.errors import LabError
from lab.faults import interface, witness_folders
from lab.faults.active import ActiveFaults
from lab.faults.effects import Killed, Paused, SanDelay, SanPathCut, WitnessOffline
from lab.faults.listing import ListedFault
from lab.faults.live import LIVE_FAULTS, MenuEntry
from lab.faults.network import LinkFault
from lab.faults.process_ops import find_program
from lab.faults.programs import ProcessFault
from lab.faults.storage import CutSan
from lab.faults.wires import faults as links
from lab.net.fabric.cuts import Cut, host_cuts
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import LabRecord, find_record
from lab.process.procfs import is_running
from lab.topology.san import SAN
from protocol.advice import advise
from protocol.io.os_errors import in_words
from protocol.units import exact_bit_rate

NO_RELAY = "Network faults need a lab that was started with hvlab up --relay or --fabric netns."

Offer = tuple[Fault, interface.Fault]
Describe = Callable[..., Fault]
"""`_describe` for one row and target."""


class LabFaults:
    """A `FaultBackend` that rereads the lab's record, because restarts change the pids."""

    can_inject = True

    def __init__(self, lab: LabRecord) -> None:
        self._folder = lab.state_dir
        self._record = lab
        self.san_networks: Sequence[str] = [name for san in lab.sans for name in san.addresses]
        self.history: Sequence[Entry] = ()

    def offered(self, target: Target, observed: Observed) -> Sequence[Fault]:
        """Use the record as last read, because menus are rebuilt on every redraw."""
        with _as_fault_error():
            return [fault for fault, _ in _offers(self._record, target)]

    async def active(self, observed: Observed) -> Sequence[ActiveFault]:
        with _as_fault_error():
            lab = self._lab()
            listing = await ActiveFaults(lab).current()
        self.history = [_as_entry(lab, change) for change in listing.history]
        faults = sorted(listing.faults, key=lambda fault: fault.id)
        return [_as_shown(lab, fault) for fault in faults]

    async def inject(self, fault: Fault) -> None:
        with _as_fault_error():
            lab = self._lab()
            for offer, chosen in _offers(lab, fault.target):
                if offer.name == fault.name:
                    if offer.unavailable:
                        raise FaultError(offer.unavailable)
                    name, _, path_network = offer.name.partition(" ")
                    network = path_network or fault.target.network
                    options = {"network": network} if network else {}
                    await ActiveFaults(lab).inject(name, chosen.victim, [chosen], options)
                    return
        raise FaultError(f"This fault no longer applies to {fault.target.title}: choose another.")

    async def heal(self, fault: ActiveFault) -> None:
        """Heal the fault, unless somebody already has."""
        with _as_fault_error():
            await ActiveFaults(self._lab()).heal([int(fault.key)])

    def _lab(self) -> LabRecord:
        lab = find_record(self._folder)
        if lab is None or not (lab.is_running() or lab.fabric == SUPERVISED):
            raise FaultError("The lab is not running: start it with hvlab up.")
        self._record = lab
        return lab


@contextlib.contextmanager
def _as_fault_error() -> Iterator[None]:
    try:
        yield
    except (LabError, OSError) as error:
        raise FaultError(in_words(error)) from error


# ---- Faults on offer


def _offers(lab: LabRecord, target: Target) -> Iterator[Offer]:
    """Yield the rows of `LIVE_FAULTS` that are in the target's menu, each with what it applies."""
    if target.kind in (TargetKind.SAN, TargetKind.DISK_PATH) and not lab.sans:
        return
    if target.kind is TargetKind.WITNESS and not witness_folders.online(lab.state_dir):
        return
    victim = SAN if target.kind is TargetKind.SAN else target.host
    for name, row in LIVE_FAULTS.items():
        if row.menu is None or target.kind not in row.menu.shown_for:
            continue
        describe = partial(_describe, name, row.menu, target)
        match row.make(lab, victim):
            case ProcessFault() as fault:
                yield _process_offer(fault, target, describe)
            case LinkFault() as fault:
                yield _link_offer(fault, target, describe)
            case CutSan() as fault:
                yield from _path_offers(fault, describe)
            case fault:
                yield describe(subject=target.title, hosts=[victim]), fault


def _describe(
    name: str,
    entry: MenuEntry,
    target: Target,
    *,
    subject: str,
    hosts: Sequence[str],
    network: str | None = None,
    unavailable: str = "",
) -> Fault:
    """Fill in a menu entry: `subject` in its sentence, and each host in its commands."""
    scope = ["--network", network] if network else []

    def commands(template: str) -> tuple[str, ...]:
        arguments = [template.format(shlex.join([host, *scope])) for host in hosts]
        return tuple(f"hvlab fault {text}" for text in arguments if text)

    return Fault(
        name=name,
        target=target,
        label=entry.label,
        effect=entry.effect.format(subject),
        commands=commands(entry.command),
        undo=commands(entry.undo),
        unavailable=unavailable,
    )


def _process_offer(fault: ProcessFault, target: Target, describe: Describe) -> Offer:
    name = fault.victim
    has_guests = target.kind is TargetKind.NODE and not fault.agent_only
    is_alive = is_running(find_program(fault.lab, name).process)
    offer = describe(
        subject=f"{name} and its guests" if has_guests else target.title,
        hosts=[name],
        unavailable="" if is_alive else f"{name} is not running: heal it first.",
    )
    return offer, fault


def _link_offer(fault: LinkFault, target: Target, describe: Describe) -> Offer:
    hosts = [target.host] if target.host else _nodes_on(fault.lab, target.network)
    fault = replace(fault, network=target.network or None)
    offer = describe(
        subject=target.title if target.host else f"each node on {target.network}",
        hosts=hosts,
        network=fault.network,
        unavailable=_why_no_link_fault(fault.lab, target),
    )
    return offer, fault


def _nodes_on(lab: LabRecord, network: str) -> list[str]:
    return [node.name for node in lab.nodes if network in node.addresses]


def _why_no_link_fault(lab: LabRecord, target: Target) -> str:
    if lab.fabric in (links.NETNS, SUPERVISED):
        return ""
    needed = {target.network} if target.network else set(lab.node(target.host).addresses)
    return "" if lab.relays and needed <= set(lab.relays[0].networks) else NO_RELAY


def _path_offers(fault: CutSan, describe: Describe) -> Iterator[Offer]:
    """Offer to cut all paths of a node and, if it has several, each path."""
    node = fault.lab.node(fault.victim)
    subject = f"{node.name} to the SAN"
    yield describe(subject=subject, hosts=[node.name]), fault
    networks = [network for network in fault.lab.san.addresses if network in node.addresses]
    for network in networks if len(networks) > 1 else ():
        offer = describe(subject=f"{subject} on {network}", hosts=[node.name], network=network)
        offer = replace(offer, name=f"{offer.name} {network}", label=f"Cut the path on {network}")
        yield offer, replace(fault, network=network)


# ---- Active faults


def _as_shown(lab: LabRecord, fault: ListedFault) -> ActiveFault:
    target, description = _summarize(lab, fault)
    match fault.effects:
        case [Killed(program)]:  # unlike an id, a name is also valid in a saved script
            undo = advise("fault restart", program)
        case _:
            undo = advise("fault heal --id", fault.id)
    changes = tuple(map(_link_change, _drawn_cuts(fault)))
    return ActiveFault(str(fault.id), target, description, (undo,), links=changes)


def _drawn_cuts(fault: ListedFault) -> tuple[Cut, ...]:
    """The picture has no links of VMs."""
    return host_cuts(effect for effect in fault.effects if isinstance(effect, Cut))


def _link_change(cut: Cut) -> LinkChange:
    is_whole_link = cut.direction == "both" and not (cut.peer or cut.kind or cut.port)
    rate = cut.rate_bytes_per_s if is_whole_link else 0
    return LinkChange(cut.host, cut.network, _effect(cut), rate_bytes_per_s=rate)


def _as_entry(lab: LabRecord, change: Mapping[str, Any]) -> Entry:
    """Put a row of the fault history into the lane of the first node that it names."""
    fault = change["fault"]
    nodes = {node.name for node in lab.nodes}
    node = next((word for word in fault.split() if word in nodes), None)
    entry = partial(Entry, change["at"], boottime_s=change.get("boottime_s"))
    if change["change"] == "ended":
        return entry(HEALED, node, f"Healed: {fault}.")
    if change["change"] == "detected":
        return entry(FAULT, node, f"Detected: {fault}.")
    return entry(FAULT, node, f"Injected into {node or 'the lab'}: {fault}.")


def _summarize(lab: LabRecord, fault: ListedFault) -> tuple[Target, str]:
    """Return where a fault is drawn, and its effect in words or else its command."""
    cuts = _drawn_cuts(fault)
    paths = [effect for effect in fault.effects if isinstance(effect, SanPathCut)]
    # A held fault, such as a flapping link, changes its effects, so its command describes it.
    steady_effects = [] if fault.holder else fault.effects
    match steady_effects:
        case [Killed(program)]:
            return _host(lab, program), f"{program} is not running"
        case [Paused(program)]:
            return _host(lab, program), f"{program} is frozen"
        case [SanDelay(delay_s)]:
            return Target(TargetKind.SAN), f"the SAN delays every command by {delay_s * 1000:g} ms"
        case [WitnessOffline()]:
            return Target(TargetKind.WITNESS), "the witness is offline"
        case [SanPathCut(node), *_] if all(path.node == node for path in paths):
            networks = ", ".join(path.network for path in paths)
            description = f"{node} is cut off from the SAN on {networks}"
            return Target(TargetKind.DISK_PATH, node), description
        case [Cut(), *_] if fault.name != "partition" and (target := _link_target(cuts)):
            return target, f"{target.title}: {'; '.join(dict.fromkeys(map(_effect, cuts)))}"
    armed = " (armed)" if fault.since is None else ""
    return _host(lab, "" if armed else fault.target), f"{fault}{armed}"


def _host(lab: LabRecord, name: str) -> Target:
    if name == SAN:
        return Target(TargetKind.SAN)
    is_coordinator = any(record.name == name for record in (*lab.coordinators, *lab.stores))
    return Target(TargetKind.COORDINATOR if is_coordinator else TargetKind.NODE, name)


def _link_target(cuts: Sequence[Cut]) -> Target | None:
    match list({cut.host for cut in cuts}), list({cut.network for cut in cuts}):
        case [host], [network]:
            return Target(TargetKind.INTERFACE, host, network)
        case [host], _:
            return Target(TargetKind.NODE, host)
        case _, [network]:
            return Target(TargetKind.NETWORK, network=network)
    return None


def _effect(cut: Cut) -> str:
    """Describe a cut without its host and network."""
    if cut.rate_bytes_per_s:
        effect = f"limited to {exact_bit_rate(cut.rate_bytes_per_s)}"
    elif cut.delay_s:
        effect = f"delayed by {cut.delay_s * 1000:g} ms"
    else:
        effect = "cut" if cut.share >= 1 else f"loses {cut.share * 100:g} % of packets"
    scope = (
        {"both": "", "out": "outbound", "in": "inbound"}[cut.direction],
        cut.peer and f"with {cut.peer}",
        cut.kind and f"class {cut.kind}",
        f"port {cut.port}" if cut.port else "",
    )
    return ", ".join(part for part in (effect, *scope) if part)
