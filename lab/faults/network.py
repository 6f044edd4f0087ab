"""Live faults that drop, delay or limit the packets between hosts."""

import asyncio
import itertools
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from cli.errors import Inconclusive, UsageError
from lab.errors import LabError
from lab.faults.effects import Effect
from lab.faults.interface import Fault, FaultList
from lab.faults.storage import CutSan
from lab.faults.wires import faults as network_faults
from lab.home import LabRecord
from lab.net.netns import records
from lab.net.netns.cuts import Cut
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
            cuts += network_faults.build_cuts(
                self.lab,
                host,
                network=self.network,
                peer=peer,
                way=self.direction,
                kind=self.traffic_class,
                port=self.port,
                share=self.fraction,
            )
        if not self.rate_bytes_per_s and not self.delay_s:
            return cuts
        return network_faults.build_slowdowns(self.lab, cuts, self.rate_bytes_per_s, self.delay_s)

    def check(self) -> None:
        network_faults.check_applicable(self.lab, self.rules)

    def effects(self) -> Sequence[Effect]:
        return self.rules

    async def apply(self) -> None:
        await asyncio.to_thread(network_faults.cut, self.lab, self.rules)

    async def verify(self) -> str:
        if not set(self.rules) <= set(records.cuts(self.lab.state_dir)):
            raise Inconclusive(f"the link rules of {self.victim} were changed during the fault")
        networks = dict.fromkeys(cut.network for cut in self.rules)
        kinds = dict.fromkeys(cut.slowdown or "drop" for cut in self.rules)
        evidence = f"{' and '.join(kinds)} rules were in place on {', '.join(networks)}"
        return "; ".join([evidence, *network_faults.rate_warnings(self.lab, self.rules)])


def parse_groups(lab: LabRecord, text: str) -> list[list[str]]:
    programs = [program.name for program in lab.programs]
    words = re.sub(r"\s*,\s*", ",", text).replace("|", " ").split()
    return [[resolve(host, programs) for host in word.split(",")] for word in words]


class Partition(LinkFault):
    """Cut the links between groups, as in `a,b c,d`. A single group is cut off from other nodes.

    A host that is in no group reaches all of them.
    """

    def links(self) -> Sequence[Link]:
        groups = parse_groups(self.lab, self.victim)
        if len(groups) == 1:
            groups.append([node.name for node in self.lab.nodes if node.name not in groups[0]])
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
        if self.lab.sans and self.victim in self.lab.san.addresses:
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
