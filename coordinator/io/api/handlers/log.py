"""The route and handler for event log queries."""

from coordinator.io.api.event_stream import EventStream
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import OK, Call, Reply, route
from coordinator.io.api.schemas import requests, responses


class LogHandlers:
    def __init__(self, stream: EventStream) -> None:
        self._stream = stream

    @route("GET", "/log", list[responses.LogEvent], query=requests.LogQuery)
    async def log(self, call: Call) -> Reply:
        """List events, oldest first: the newest ones, or those that follow `after`."""
        query: requests.LogQuery = call.query
        log_filter = LogFilter(
            query.since, query.until, query.level, query.node, query.id or (), query.group
        )
        events = await self._stream.select(query.after, query.limit, log_filter)
        return Reply(OK, events)
