"""A client for the SAN's admin socket: cut and heal paths, and slow down the disks."""

import asyncio
import json
from pathlib import Path
from typing import Any

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.net.relay.plan import backend_address
from lab.process.home import LabRecord
from lab.topology.constants import LOOPBACK
from lab.topology.topology import load_topology
from protocol.io import timeouts
from protocol.io.unix_path import short_path
from protocol.units import plural

REPLY_TIMEOUT_S = 5.0
POLL_INTERVAL_S = 0.02


async def send_command(record: LabRecord, **fields: Any) -> dict[str, Any]:
    """Send a command and return the reply.

    Raises LabError if the SAN refuses it or is not running, and Inconclusive on timeout.
    """
    return await send_command_to(record.san_dir / "admin.sock", **fields)


async def send_command_to(path: Path, **fields: Any) -> dict[str, Any]:
    try:
        async with timeouts.timeout(REPLY_TIMEOUT_S):
            with short_path(path) as socket_path:
                reader, writer = await asyncio.open_unix_connection(socket_path)
            try:
                writer.write(json.dumps(fields).encode() + b"\n")
                line = await reader.readline()
            finally:
                writer.close()
    except TimeoutError:
        raise Inconclusive(f"the SAN did not reply within {REPLY_TIMEOUT_S:g} s") from None
    except OSError as exc:
        raise LabError(f"cannot connect to the SAN ({exc.strerror or exc}): restart it") from exc
    if not line:
        raise LabError("the SAN closed the connection without a reply: see its log")
    reply: dict[str, Any] = json.loads(line)
    if "error" in reply:
        raise LabError(f"the SAN refused the command: {reply['error']}")
    return reply


def has_direct_bus(record: LabRecord) -> bool:
    """Return whether the lab's disks are on SAS or Fibre Channel, which need no network."""
    san = load_topology(record.topology_path).san
    return san is not None and not san.needs_network


def path_sources(record: LabRecord) -> dict[tuple[str, str], str]:
    """Return the address under which the SAN sees a node, by node and network."""
    bypassed = {network for relay in record.relays for network in relay.networks}
    if bypassed and not (record.fabric == LOOPBACK and has_direct_bus(record)):
        bypassed = set()
    return {
        (node.name, network): backend_address(address) if network in bypassed else address
        for node in record.nodes
        for network, address in node.addresses.items()
    }


def source_addresses(record: LabRecord, node: str | None, network: str | None) -> list[str]:
    """Return the addresses from which `node` reaches the SAN on `network`. None means all."""
    portals = record.san.addresses
    if network is not None and network not in portals:
        known = ", ".join(portals)
        raise LabError(f"the SAN has no portal on {network!r}: its portals are on {known}")
    nodes = record.nodes if node is None else (record.node(node),)
    wanted = portals if network is None else (network,)
    sources = path_sources(record)
    addresses = [
        sources[host.name, net] for host in nodes for net in wanted if net in host.addresses
    ]
    if not addresses:
        raise LabError(f"{node or 'the lab'} has no such path to the SAN: there is nothing to cut")
    return addresses


async def cut(record: LabRecord, node: str | None = None, network: str | None = None) -> int:
    """Make the SAN reset the connections on these paths and refuse new ones.

    Wait until the SAN no longer lists them, and return how many were reset.
    """
    addresses = source_addresses(record, node, network)
    closed = 0
    for address in addresses:
        reply = await send_command(record, **{"do": "cut", "from": address})
        closed += int(reply.get("closed", 0))
    await _wait_until_disconnected(record, addresses)
    return closed


async def heal(record: LabRecord, node: str | None = None, network: str | None = None) -> None:
    for address in source_addresses(record, node, network):
        await send_command(record, **{"do": "heal", "from": address})


async def slow(record: LabRecord, delay_s: float) -> None:
    """Add `delay_s` to every disk operation of the SAN. 0 removes the delay."""
    await send_command(record, do="slow", delay_s=delay_s)


async def _wait_until_disconnected(record: LabRecord, addresses: list[str]) -> None:
    async for _ in Poll(REPLY_TIMEOUT_S, POLL_INTERVAL_S):
        status = await send_command(record, do="show")
        remaining = [
            connection for connection in status["connections"] if connection["from"] in addresses
        ]
        if not remaining:
            return
    raise Inconclusive(
        f"the paths were cut, but the SAN still lists {plural(len(remaining), 'connection')}"
    )
