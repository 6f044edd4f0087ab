"""Clients that ask the VMs of a scenario while it is played, and how long they waited."""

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
    """One client for each VM. They send datagrams, for connections do not outlive a failover."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._enough = threading.Event()
        self._asking: dict[str, asyncio.Task[Seen]] = {}
        self._clients: list[DatagramClient] = []

    async def join(self, vms: Iterable[str]) -> None:
        """From now on these VMs are asked, too."""
        for vm in vms:
            if vm not in self._asking:
                way = await reach(self._cluster.lab, self._cluster.api.url, vm)
                port = client_port(LINES.port) if way.is_proxied else LINES.port
                clients = inside(way.host, partial(sending, way.address, 1, port))
                self._clients += clients
                work = asyncio.to_thread(keep_asking, clients, LASTS_S, self._enough)
                self._asking[vm] = asyncio.create_task(work)

    async def gap_s(self) -> float:
        """The longest time in which one of them had no answer; then they go."""
        self._enough.set()
        seen = await asyncio.gather(*self._asking.values())
        return max((one.gap_s(1.0) for one in seen), default=0.0)

    async def aclose(self) -> None:
        self._enough.set()
        await asyncio.gather(*self._asking.values(), return_exceptions=True)
        close(self._clients)
