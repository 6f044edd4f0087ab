"""`/metrics`: what Prometheus asks for every few seconds."""

import asyncio
from collections import Counter
from collections.abc import Iterable

from aiohttp import web
from prometheus_client.aiohttp import make_aiohttp_handler
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from coordinator.io.api.event_stream import Feed
from coordinator.io.api.metrics import families


class MetricsPage(Collector):
    """Made when it is asked for; what the log has grown by since is read from the store first."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._events = Counter[str]()
        self._counted: int | None = None
        """The index of the last event that was counted; None before anybody has asked."""

        self._one_by_one = asyncio.Lock()
        # What is saved on a network of the lab is not worth the time of the loop.
        self._exposed = make_aiohttp_handler(self, disable_compression=True)

    async def answer(self, request: web.Request) -> web.StreamResponse:
        async with self._one_by_one:
            await self._count_events()
        return await self._exposed(request)

    def collect(self) -> Iterable[Metric]:
        return families(self._feed.picture(), self._events)

    async def _count_events(self) -> None:
        if self._counted is None:
            self._counted = await self._feed.newest()
        while page := await self._feed.after(self._counted):
            self._events.update(event["level"] for event in page)
            self._counted = page[-1]["index"]
