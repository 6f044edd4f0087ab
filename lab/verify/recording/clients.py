"""Clients that send requests to a scenario's VMs and measure the gaps between replies."""

import asyncio
import math
import threading
from collections.abc import Iterable, Sequence
from functools import partial

from lab.common.polling import until
from lab.deploy.cluster import Cluster
from lab.net.clients.access import find_access
from lab.net.clients.clients import (
    REQUEST_INTERVAL_S,
    LoadResult,
    ServiceClient,
    close,
    open_tcp_clients,
    run_load,
)
from lab.net.clients.datagrams import open_udp_clients
from lab.net.clients.dialects import LINES
from lab.net.clients.response_times import ResponseTimes
from lab.process.namespaces import run_in_namespace
from lab.verify.checker.disruptions import Disruption
from protocol.io.thread_pool import ThreadPool

VMS_MAX = 1000


class LiveClients:
    """One client per VM. The clients use UDP because connections do not survive a failover.

    A client sends every `interval_s`, so it may notice an outage that much too late. With
    `connections`, each VM has that many TCP clients instead, which reconnect.
    """

    def __init__(
        self, cluster: Cluster, *, interval_s: float = REQUEST_INTERVAL_S, connections: int = 0
    ) -> None:
        self._connections = connections
        self._interval_s = interval_s
        self._threads = ThreadPool(VMS_MAX)  # a few clients would fill asyncio's own pool
        self._cluster = cluster
        self._stop = threading.Event()
        self._tasks: dict[str, asyncio.Future[LoadResult]] = {}
        self._clients: list[ServiceClient] = []
        self._times: list[ResponseTimes] = []

    async def add(self, vms: Iterable[str]) -> None:
        """Start a client for each of these VMs that has none yet."""
        for vm in vms:
            if vm not in self._tasks:
                route = await find_access(self._cluster.lab, self._cluster.api.url, vm)
                port = route.port(LINES.port)
                clients = run_in_namespace(route.host, partial(self._open, route.address, port))
                self._clients += clients
                times = ResponseTimes()
                times.period = (math.inf, math.inf)  # until `set_period`
                self._times.append(times)
                load = partial(
                    run_load,
                    clients,
                    math.inf,
                    self._stop,
                    interval_s=self._interval_s,
                    times=times,
                )
                if self._connections:  # a new connection needs the namespace too
                    load = partial(run_in_namespace, route.host, load)
                self._tasks[vm] = asyncio.wrap_future(self._threads.submit(load))

    def _open(self, address: str, port: int) -> Sequence[ServiceClient]:
        if self._connections:
            return open_tcp_clients(address, self._connections, port, reconnect=True)
        return open_udp_clients(address, 1, port)

    async def wait_for_replies(self, within_s: float) -> None:
        """Wait until each client has had one more reply. Raises LabError on timeout."""
        before = [(client, client.answers) for client in self._clients]

        async def have_replies() -> bool | None:
            return all(client.answers > answers for client, answers in before) or None

        await until("a client got no reply", have_replies, within_s)

    def set_period(self, began_at: float, ended_at: float = math.inf) -> None:
        """From now on, count only the response times of requests that are due in this period."""
        for times in self._times:
            times.period = (began_at, ended_at)

    async def response_times(self) -> ResponseTimes:
        """Stop the clients and return the response times of all VMs."""
        await self.finish()
        merged = ResponseTimes()
        for times in self._times:
            merged.merge(times)
        return merged

    async def dropped(self) -> int:
        """Stop the clients and return how many of them have lost a connection."""
        await self.finish()
        return sum(len(task.result().errors) for task in self._tasks.values())

    async def finish(self) -> float:
        """Stop the clients and return the longest time for which any of them got no reply."""
        self._stop.set()
        results = await asyncio.gather(*self._tasks.values())
        return max((result.gap_s(1.0) for result in results), default=0.0)

    async def waits(self) -> dict[str, tuple[int, float]]:
        """Stop the clients and return the number of replies and the longest wait of each VM."""
        await self.finish()
        results = {vm: task.result() for vm, task in self._tasks.items()}
        return {vm: (result.answers, result.gap_s(1.0)) for vm, result in results.items()}

    async def disruptions(self) -> list[Disruption]:
        """Stop the clients and return their outages, for `find_disruptions` to explain."""
        await self.finish()
        return [
            Disruption(vm, "client-outage", each.at_s, each.length_s, has_ended=each.has_ended)
            for vm, task in self._tasks.items()
            for each in task.result().outages
        ]

    async def resets(self) -> list[Disruption]:
        """Stop the clients and return the waits that cost a connection. The cause is the error."""
        await self.finish()
        return [
            Disruption(vm, "client-outage", wait.at_s, wait.length_s, cause=error)
            for vm, task in self._tasks.items()
            for wait, error in task.result().resets
        ]

    async def aclose(self) -> None:
        self._stop.set()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        self._threads.shutdown()
        close(self._clients)
