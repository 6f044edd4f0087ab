"""The `/metrics` endpoint for Prometheus."""

import asyncio
from collections import Counter
from collections.abc import Iterable

from aiohttp import web
from prometheus_client.aiohttp import make_aiohttp_handler
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from coordinator.io.api.event_stream import EventStream
from coordinator.io.api.metrics import collect_metrics


class MetricsPage(Collector):
    """Computes the metrics on each scrape, after counting the events logged since the last one."""

    def __init__(self, stream: EventStream) -> None:
        self._stream = stream
        self._events = Counter[str]()
        self._counted: int | None = None
        """The index of the last counted event, or None before the first scrape."""

        self._lock = asyncio.Lock()
        # On a lab network, compression would cost more event loop time than it is worth.
        self._handler = make_aiohttp_handler(self, disable_compression=True)

    async def handle(self, request: web.Request) -> web.StreamResponse:
        async with self._lock:
            await self._count_events()
        return await self._handler(request)

    def collect(self) -> Iterable[Metric]:
        return collect_metrics(self._stream.snapshot(), self._events)

    async def _count_events(self) -> None:
        if self._counted is None:
            self._counted = await self._stream.newest_index()
        while page := await self._stream.events_after(self._counted):
            self._events.update(event["level"] for event in page)
            self._counted = page[-1]["index"]
