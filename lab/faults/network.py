"""Live faults that drop, delay or limit the packets between hosts, or on the VM switch."""

import asyncio
import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from cli.errors import Inconclusive, UsageError
from lab.common.errors import LabError
from lab.faults.effects import Effect
from lab.faults.interface import Fault, FaultList
from lab.faults.san_admin import has_direct_bus
from lab.faults.storage import CutSan
from lab.faults.vm_targets import SwitchTarget, fetch_switch_targets
from lab.faults.wires import faults as network_faults
from lab.net.fabric.client_registry import is_client
from lab.net.fabric.cuts import Cut, VmCut
from lab.net.netns import records
from lab.process.home import LabRecord
from lab.topology.marked_yaml import did_you_mean
from protocol.naming import resolve

Link = tuple[str, str | None]
"""A host and its peer; None stands for every peer."""

FLAP_PERIOD_S_MIN = 0.1


@dataclass
class LinkFault(Fault):
    """Drop packets or, given a rate or a delay, slow them. A filter that is None matches all.

    Without a victim, the fault applies to every node of the network.
    """

    waits_for = "packet"

    network: str | None = None
    peer: str | None = None
    direction: str = "both"
    traffic_class: str | None = None
    port: int | None = None
    fraction: float = 1.0
    rate_bytes_per_s: int = 0
    delay_s: float = 0.0
    vms: Mapping[str, SwitchTarget] = field(default_factory=dict, init=False)
    """All Linux VMs and named clients, if `find_vms` has found that the fault names some."""

    async def find_vms(self) -> None:
        """Look up the names that are not those of hosts. Call it before `rules` is read."""
        names = [name for name in (*self._targets(), self.peer) if name]
        self.vms = await fetch_switch_targets(self.lab, names)

    def _targets(self) -> Sequence[str]:
        return [self.victim]

    def links(self) -> Sequence[Link]:
        if self.victim:
            return [(self.victim, self.peer)]
        nodes = [node.name for node in self.lab.nodes if self.network in node.addresses]
        if not nodes:
            known = dict.fromkeys(network for node in self.lab.nodes for network in node.addresses)
            hint = did_you_mean(self.network or "", known)
            raise LabError(f"unknown network {self.network!r}: {hint}")
        return [(node, self.peer) for node in nodes if node != self.peer]

    @cached_property
    def rules(self) -> tuple[Cut, ...]:
        """The rules for each link and network. Raises LabError if the lab has no such link."""
        cuts: tuple[Cut, ...] = ()
        for host, peer in self.links():
            if self.vms:
                cuts += (self._vm_cut(host, peer or ""),)
                continue
            cuts += network_faults.build_cuts(
                self.lab,
                host,
                network=self.network,
                peer=peer,
                direction=self.direction,
                kind=self.traffic_class,
                port=self.port,
                share=self.fraction,
            )
        if not self.rate_bytes_per_s and not self.delay_s:
            return cuts
        return network_faults.build_slowdowns(self.lab, cuts, self.rate_bytes_per_s, self.delay_s)

    def _vm_cut(self, vm: str, peer: str) -> VmCut:
        if self.network or self.traffic_class:
            raise UsageError(
                "a fault of a VM applies to all of its adapters: leave out --network and --class, "
                "and narrow it with --peer or --port"
            )
        vm = resolve(vm, self.vms)
        peer = resolve(peer, self.vms)
        if vm == peer:
            raise LabError(f"{vm} has no link to itself: name another VM, or omit --peer")
        return VmCut(
            host=self.vms[vm].address,
            identity=self.vms[vm].identity,
            vm=vm,
            peer=self.vms[peer].address if peer else "",
            peer_identity=self.vms[peer].identity if peer else "",
            peer_vm=peer,
            direction=network_faults.parse_direction(self.direction),
            port=self.port or 0,
            share=self.fraction,
        )

    def check(self) -> None:
        network_faults.check_applicable(self.lab, self.rules)

    def effects(self) -> Sequence[Effect]:
        return self.rules

    async def apply(self) -> None:
        await asyncio.to_thread(network_faults.cut, self.lab, self.rules)

    async def verify(self) -> str:
        if not set(self.rules) <= set(records.all_cuts(self.lab.state_dir)):
            raise Inconclusive(f"the link rules of {self.victim} were changed during the fault")
        networks = dict.fromkeys(cut.network or "the VM switch" for cut in self.rules)
        kinds = dict.fromkeys(cut.slowdown or "drop" for cut in self.rules)
        return f"{' and '.join(kinds)} rules were in place on {', '.join(networks)}"


def parse_groups(lab: LabRecord, text: str) -> list[list[str]]:
    programs = [program.name for program in lab.programs]
    words = re.sub(r"\s*,\s*", ",", text).replace("|", " ").split()
    return [[resolve(host, programs) for host in word.split(",")] for word in words]


class Partition(LinkFault):
    """Cut the links between groups, as in `a,b c,d`. Whoever is in no group reaches all of them.

    A single group is cut off from the other nodes, or from the other Linux VMs.
    """

    def _targets(self) -> Sequence[str]:
        return list(itertools.chain(*parse_groups(self.lab, self.victim)))

    def links(self) -> Sequence[Link]:
        groups = [
            [resolve(name, self.vms) for name in group]
            for group in parse_groups(self.lab, self.victim)
        ]
        if len(groups) == 1:
            vms = [name for name, target in self.vms.items() if not is_client(target.identity)]
            everybody = vms or [node.name for node in self.lab.nodes]
            groups.append([name for name in everybody if name not in groups[0]])
            if self.vms and not groups[1]:
                raise UsageError(
                    f"there is no other Linux VM to separate from {self.victim}: name two groups, "
                    "or use isolate to cut a VM off from its clients"
                )
        hosts = list(itertools.chain(*groups))
        if not groups or not all(groups) or not all(hosts) or len(set(hosts)) < len(hosts):
            raise UsageError(
                f"invalid partition {self.victim!r}: expected groups without a common host, such "
                "as 'node1,node2 node3'"
            )
        if self.peer:
            raise UsageError("a partition's groups name the peers: leave out --peer")
        pairs = itertools.combinations(groups, 2)
        return [link for group, other in pairs for link in itertools.product(group, other)]


@dataclass
class CutNetwork(Fault):
    """Cut every node's link to the network `victim`, or one node's, with the paths to the SAN."""

    waits_for = LinkFault.waits_for

    node: str = ""

    @cached_property
    def _parts(self) -> Sequence[Fault]:
        links = LinkFault(self.lab, self.node, network=self.victim)
        has_portal = bool(self.lab.sans) and self.victim in self.lab.san.addresses
        if has_portal and not has_direct_bus(self.lab):
            return links, CutSan(self.lab, self.node, network=self.victim)
        return (links,)

    def check(self) -> None:
        for part in self._parts:
            part.check()

    def effects(self) -> Sequence[Effect]:
        return [effect for part in self._parts for effect in part.effects()]

    async def apply(self) -> None:
        for part in self._parts:
            await part.apply()

    async def verify(self) -> str:
        return await self._parts[0].verify()


@dataclass
class Flap(LinkFault):
    """Cut the links for the first half of each period."""

    needs_holder = True

    period_s: float = 2.0

    def __post_init__(self) -> None:
        if self.period_s < FLAP_PERIOD_S_MIN:
            raise UsageError(f"the period is too short: use at least {FLAP_PERIOD_S_MIN:g}s")

    async def cycle(self, active: FaultList, fault_id: int) -> None:
        if await self.lasts(self.period_s / 2):
            await active.undo(lambda fault, effect: fault.id == fault_id and effect in self.rules)
        if await self.lasts(self.period_s / 2):
            await active.apply(fault_id, [self])
