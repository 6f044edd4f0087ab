"""The `/metrics` endpoint for Prometheus."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from aiohttp import hdrs, web
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.history.io.attempts import SummaryReader
from coordinator.io.api.pacing import batches
from coordinator.status.io.metrics import VM_METRICS, VmSample, collect_metrics, vm_sample
from coordinator.status.vm_table import ALL

STEP_VMS = 128
END = b"# EOF\n"
"""The last line of the OpenMetrics format."""


class _Metrics(Collector):
    def __init__(self, *metrics: Metric) -> None:
        self._metrics = metrics

    def collect(self) -> Iterable[Metric]:
        return self._metrics


class MetricsPage:
    """Computes the metrics on each scrape, after counting the events logged since the last one."""

    def __init__(self, stream: EventStream) -> None:
        self._stream = stream
        self._events = Counter[str]()
        self._counted: int | None = None
        """The index of the last counted event, or None before the first scrape."""

        self._summary = SummaryReader(stream.store)
        self._lock = asyncio.Lock()

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Answer without compression, which would cost the event loop more than it saves."""
        async with self._lock:
            await self._count_events()
        encoder, content_type = choose_encoder(",".join(request.headers.getall(hdrs.ACCEPT, ())))
        pieces = await self.encode(lambda metric: encoder(_Metrics(metric)).removesuffix(END))
        body = b"".join((*pieces, encoder(_Metrics())))
        return web.Response(body=body, headers={hdrs.CONTENT_TYPE: content_type})

    async def encode(self, encode: Callable[[Metric], bytes]) -> list[bytes]:
        """Encode all metrics, a few samples at a time."""
        pacer, pieces = self._stream.pacer, []
        async with self._lock:
            summary = await self._summary.read(lambda _page: pacer.pause())
            snapshot = await pacer.caught_up()
            metrics = list(collect_metrics(snapshot, self._events, summary))
        is_follower = snapshot.state.is_mirror
        for metric in metrics:
            pieces.append(encode(metric))
            await pacer.pause()
        if is_follower:
            return pieces
        vms = await self._sample_vms()
        for build in VM_METRICS:
            header = encode(build(()))
            pieces.append(header)
            for some in batches(vms, STEP_VMS):
                pieces.append(encode(build(some)).removeprefix(header))
                await pacer.pause()
        return pieces

    async def _sample_vms(self) -> Sequence[VmSample]:
        return [
            vm_sample(snapshot, entry.row)
            async for snapshot, entries in self._stream.pacer.vms(ALL, "", STEP_VMS)
            for entry in entries
        ]

    async def _count_events(self) -> None:
        if self._counted is None:
            self._counted = await self._stream.newest_index()
        while page := await self._stream.events_after(self._counted):
            self._events.update(event["level"] for event in page)
            self._counted = page[-1]["index"]
