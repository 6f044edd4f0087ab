"""Validation's connectivity test, from each of this node's addresses to each peer address."""

import asyncio
import socket
from collections.abc import Mapping
from dataclasses import dataclass

from agent.membership.io.heartbeat_socket import HeartbeatSockets
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.messages.validations import NO_RESPONSE, PathProbe, Peer
from protocol.names import NetworkName

ECHOES = 10
ECHO_INTERVAL_S = 0.02
CROSS_NETWORK_ECHOES = 2
"""Echoes sent between different networks, where no route is required."""


@dataclass(frozen=True, slots=True)
class ConnectivityProbe:
    """Probes peers from this node's `addresses`.

    A peer that does not respond within `timeout_s` is unreachable. Windows Server Failover
    Clustering allows an interface two seconds.
    """

    addresses: Mapping[NetworkName, str]
    beats: HeartbeatSockets
    timeout_s: float = 2.0

    async def probe(self, peers: tuple[Peer, ...]) -> tuple[PathProbe, ...]:
        """Probe all paths concurrently, so that a silent peer costs about twice `timeout_s`."""
        probes = [
            self._probe_path(network, peer, peer_network)
            for peer in peers
            for peer_network, _ in peer.endpoint.addresses
            for network in self.addresses
        ]
        return tuple(await asyncio.gather(*probes))

    async def _probe_path(
        self, network: NetworkName, peer: Peer, peer_network: NetworkName
    ) -> PathProbe:
        endpoint, address = peer.endpoint, dict(peer.endpoint.addresses)[peer_network]
        ports = {"migrations": endpoint.migration_port, "volumes": endpoint.csv_port}
        count = ECHOES
        if network != peer_network:
            ports, count = {}, CROSS_NETWORK_ECHOES
        port = endpoint.heartbeat_port
        delays, closed = await asyncio.gather(
            self._echoes(network, address, port, count),
            self._closed_ports(self.addresses[network], address, ports),
        )
        replies = sorted(delay for delay in delays if delay is not None)
        median_s = replies[len(replies) // 2] if replies else 0.0
        return PathProbe(network, peer.node, peer_network, count, len(replies), median_s, closed)

    async def _echoes(
        self, network: NetworkName, address: str, port: int, count: int
    ) -> list[float | None]:
        if self.beats.is_authenticated:  # the first datagrams on a path wait for a challenge
            delays = await self._series(network, address, port, count, until_answered=True)
            if all(delay is None for delay in delays):
                return delays
        return await self._series(network, address, port, count)

    async def _series(
        self,
        network: NetworkName,
        address: str,
        port: int,
        count: int,
        until_answered: bool = False,
    ) -> list[float | None]:
        """Send `count` echoes, more slowly while they go unanswered.

        All nodes probe at once, and at full speed they would swamp a relay that is short of CPU.
        """
        echoes: list[asyncio.Task[float | None]] = []
        async with asyncio.TaskGroup() as group:
            for _ in range(count):
                echo = group.create_task(self.beats.echo(network, address, port, self.timeout_s))
                echoes.append(echo)
                await asyncio.sleep(ECHO_INTERVAL_S)
                await asyncio.wait([echo], timeout=self.timeout_s / ECHOES)
                if until_answered and any(future.done() and future.result() for future in echoes):
                    break
        return [echo.result() for echo in echoes]

    async def _closed_ports(
        self, local_address: str, address: str, ports: Mapping[str, int]
    ) -> tuple[str, ...]:
        """Describe each TCP port at `address` that cannot be connected to. Port 0 is skipped."""
        ports = {name: port for name, port in ports.items() if port}
        reasons = await asyncio.gather(
            *(self._connect_error(local_address, address, port) for port in ports.values())
        )
        return tuple(
            f"{name} at {address} TCP port {port}: {reason}"
            for (name, port), reason in zip(ports.items(), reasons, strict=True)
            if reason
        )

    async def _connect_error(self, local_address: str, address: str, port: int) -> str:
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as sock:
            sock.setblocking(False)
            try:
                sock.bind((local_address, 0))
                async with timeouts.timeout(self.timeout_s):
                    await asyncio.get_running_loop().sock_connect(sock, (address, port))
            except TimeoutError:
                return f"{NO_RESPONSE} within {self.timeout_s:g} s"
            except (OSError, ValueError, OverflowError) as error:
                return getattr(error, "strerror", None) or in_words(error)
        return ""
