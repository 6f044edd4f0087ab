"""Clients that send requests to a scenario's VMs and measure the gaps between replies."""

import asyncio
import threading
from collections.abc import Iterable
from functools import partial

from lab.clients.clients import Seen, close, keep_asking
from lab.clients.datagrams import DatagramClient, sending
from lab.clients.reaching import reach
from lab.clients.words import LINES
from lab.cluster import Cluster
from lab.netns.entering import inside
from lab.relay.plan import client_port

LASTS_S = 3600.0


class LiveClients:
    """One client per VM. The clients use UDP because connections do not survive a failover."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._enough = threading.Event()
        self._asking: dict[str, asyncio.Task[Seen]] = {}
        self._clients: list[DatagramClient] = []

    async def join(self, vms: Iterable[str]) -> None:
        """Start a client for each of these VMs that has none yet."""
        for vm in vms:
            if vm not in self._asking:
                way = await reach(self._cluster.lab, self._cluster.api.url, vm)
                port = client_port(LINES.port) if way.is_proxied else LINES.port
                clients = inside(way.host, partial(sending, way.address, 1, port))
                self._clients += clients
                work = asyncio.to_thread(keep_asking, clients, LASTS_S, self._enough)
                self._asking[vm] = asyncio.create_task(work)

    async def gap_s(self) -> float:
        """Stop the clients and return the longest time for which any of them got no reply."""
        self._enough.set()
        seen = await asyncio.gather(*self._asking.values())
        return max((one.gap_s(1.0) for one in seen), default=0.0)

    async def aclose(self) -> None:
        self._enough.set()
        await asyncio.gather(*self._asking.values(), return_exceptions=True)
        close(self._clients)
