"""What hurts the wires of a lab of containers: its engine unplugs them, and the kernel drops what
passes the bridges between them.
"""

import asyncio
import contextlib
from collections.abc import Iterable, Iterator
from functools import partial

from cli.errors import Inconclusive
from lab.containers.docker import said
from lab.containers.launching import container, project, to_engine
from lab.fabric.layout import USUAL_PORTS
from lab.home import LabRecord
from lab.netns import records
from lab.netns.cuts import Cut, rules
from lab.netns.entering import apart, inside
from lab.process.procfs import runs

NOWHERE = "hvlab-nowhere"
"""Stands for the port of a container that has none now: no interface is called so."""


async def unplug(record: LabRecord, node: str) -> None:
    """The node's interfaces are gone, with their addresses."""
    await _plugs(record, node, "disconnect")


async def plug(record: LabRecord, node: str) -> None:
    """They are back, with the addresses that they had."""
    await _plugs(record, node, "connect")
    cut_again(record)


async def _plugs(record: LabRecord, node: str, word: str) -> None:
    found = container(record, node)

    def one(network: str, address: str) -> str:
        at = ["--ip", address] if word == "connect" else []
        name = f"{project(record)}_{network}"
        return said(["docker", "network", word, *at, name, found])

    all_of_them = record.node(node).addresses.items()
    await asyncio.gather(*(to_engine(partial(one, *at)) for at in all_of_them))


def rewire(record: LabRecord, cuts: Iterable[Cut]) -> None:
    """From now on these cuts hold, and no others."""
    from lab.netns import filtering  # loads what speaks netlink

    ports = dict(_ports(record))
    wanted = rules(cuts, USUAL_PORTS, lambda *of: ports.get(of, NOWHERE))
    filtering.prepare("")
    shown = filtering.replace("", wanted)
    if shown != len(wanted):
        raise Inconclusive(f"{len(wanted)} rules were set, but the kernel shows {shown}")


def cut_again(record: LabRecord) -> None:
    """To be called when a container has new interfaces: no rule names their ports yet."""
    if cuts := records.cuts(record.state_dir):
        rewire(record, cuts)


def _ports(record: LabRecord) -> Iterator[tuple[tuple[str, str], str]]:
    """By host and network: how the end of its wire is called that is in the engine's bridge."""
    names = apart(_names)
    for program in (*record.nodes, *record.coordinators, *record.sans):
        if not runs(program.process):
            continue
        with contextlib.suppress(OSError):  # it has just ended
            peers = inside(f"/proc/{program.pid}/ns/net", _peers)
            for network, address in program.addresses.items():
                if address in peers:
                    yield (program.name, network), names[peers[address]]


def _names() -> dict[int, str]:
    """Of all interfaces of the namespace that we are in, by their index."""
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        return {link["index"]: link.get("ifname") for link in kernel.get_links()}


def _peers() -> dict[str, int]:
    """By address, in the namespace that we are in: the index of the other end of its wire."""
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        ends = {link["index"]: link.get("link") for link in kernel.get_links()}
        found = {one.get("address"): ends[one["index"]] for one in kernel.get_addr()}
    return {address: index for address, index in found.items() if index is not None}
