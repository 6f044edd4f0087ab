"""Validation's connectivity test, from each of this node's addresses to each peer address."""

import asyncio
import socket
from collections.abc import Mapping
from dataclasses import dataclass

from agent.membership.io.heartbeat_socket import Beats
from protocol.messages.validations import Peer, WayTried
from protocol.names import NetworkName

ECHOES = 10
PAUSE_S = 0.02
STRANGE_ECHOES = 2
"""Echoes sent between different networks, where no route is required."""


@dataclass(frozen=True, slots=True)
class Ways:
    """Probes peers from this node's `addresses`.

    A peer that does not respond within `timeout_s` is unreachable. Windows Server Failover
    Clustering allows an interface two seconds.
    """

    addresses: Mapping[NetworkName, str]
    beats: Beats
    within_s: float = 2.0

    async def tried(self, peers: tuple[Peer, ...]) -> tuple[WayTried, ...]:
        """Probe all paths concurrently, so that it takes little more than `timeout_s`."""
        tries = [
            self._try(network, peer, there)
            for peer in peers
            for there, _ in peer.endpoint.addresses
            for network in self.addresses
        ]
        return tuple(await asyncio.gather(*tries))

    async def _try(self, network: NetworkName, peer: Peer, there: NetworkName) -> WayTried:
        endpoint, address = peer.endpoint, dict(peer.endpoint.addresses)[there]
        doors = {"migrations": endpoint.migration_port, "volumes": endpoint.csv_port}
        count = ECHOES
        if network != there:
            doors, count = {}, STRANGE_ECHOES
        port = endpoint.heartbeat_port
        delays, shut = await asyncio.gather(
            asyncio.gather(*(self._echo(network, address, port, turn) for turn in range(count))),
            self._shut(self.addresses[network], address, doors),
        )
        heard = sorted(delay for delay in delays if delay is not None)
        middle_s = heard[len(heard) // 2] if heard else 0.0
        return WayTried(network, peer.node, there, count, len(heard), middle_s, shut)

    async def _echo(self, network: NetworkName, address: str, port: int, turn: int) -> float | None:
        await asyncio.sleep(turn * PAUSE_S)
        return await self.beats.echo(network, address, port, self.within_s)

    async def _shut(self, here: str, address: str, doors: Mapping[str, int]) -> tuple[str, ...]:
        """Describe each TCP port at `address` that cannot be connected to. Port 0 is skipped."""
        found = []
        for name, port in doors.items():
            if port and (why := await self._why_shut(here, address, port)):
                found.append(f"{name} at {address} TCP port {port}: {why}")
        return tuple(found)

    async def _why_shut(self, here: str, address: str, port: int) -> str:
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as sock:
            sock.setblocking(False)
            try:
                sock.bind((here, 0))
                async with asyncio.timeout(self.within_s):
                    await asyncio.get_running_loop().sock_connect(sock, (address, port))
            except TimeoutError:
                return f"no response within {self.within_s:g} s"
            except (OSError, ValueError, OverflowError) as error:
                return getattr(error, "strerror", None) or str(error)
        return ""
