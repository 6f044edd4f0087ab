"""Network faults in a container lab.

The engine disconnects interfaces, and nftables rules drop packets on its bridges.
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
from protocol.units import plural

NOWHERE = "hvlab-nowhere"
"""Placeholder for the bridge port of a container that has none. It matches no interface."""


async def unplug(record: LabRecord, node: str) -> None:
    """Remove the node's interfaces and their addresses."""
    await _plugs(record, node, "disconnect")


async def plug(record: LabRecord, node: str) -> None:
    """Restore the node's interfaces with their previous addresses."""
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
    """Replace the active cuts with `cuts`."""
    from lab.netns import filtering  # deferred: imports the netlink library

    ports = dict(_ports(record))
    wanted = rules(cuts, USUAL_PORTS, lambda *of: ports.get(of, NOWHERE))
    filtering.prepare("")
    shown = filtering.replace("", wanted)
    if shown != len(wanted):
        raise Inconclusive(f"set {plural(len(wanted), 'rule')}, but the kernel reports {shown}")


def cut_again(record: LabRecord) -> None:
    """Reapply the stored cuts.

    Call it when a container has new interfaces, which no rule matches.
    """
    if cuts := records.cuts(record.state_dir):
        rewire(record, cuts)


def _ports(record: LabRecord) -> Iterator[tuple[tuple[str, str], str]]:
    """Yield ((host, network), name of the bridge port) for each running program."""
    names = apart(_names)
    for program in (*record.nodes, *record.coordinators, *record.sans):
        if not runs(program.process):
            continue
        with contextlib.suppress(OSError):  # it has just exited
            peers = inside(f"/proc/{program.pid}/ns/net", _peers)
            for network, address in program.addresses.items():
                if address in peers:
                    yield (program.name, network), names[peers[address]]


def _names() -> dict[int, str]:
    """Return the current namespace's interface names by index."""
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        return {link["index"]: link.get("ifname") for link in kernel.get_links()}


def _peers() -> dict[str, int]:
    """Map each address in the current namespace to the index of its interface's veth peer."""
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        ends = {link["index"]: link.get("link") for link in kernel.get_links()}
        found = {one.get("address"): ends[one["index"]] for one in kernel.get_addr()}
    return {address: index for address, index in found.items() if index is not None}
