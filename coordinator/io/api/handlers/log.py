"""The route and handler for event log queries."""

from http import HTTPStatus

from coordinator.io.api.event_stream import EventStream
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import requests, responses


class LogHandlers:
    def __init__(self, stream: EventStream) -> None:
        self._stream = stream

    async def log(self, call: Call) -> Reply:
        query: requests.LogQuery = call.query
        log_filter = LogFilter(
            query.since, query.until, query.level, query.node, query.id or (), query.group
        )
        events = await self._stream.select(query.after, query.limit, log_filter)
        return Reply(HTTPStatus.OK, events)


def log_routes(handlers: LogHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/log",
            "log",
            "List events, oldest first: the newest ones, or those that follow `after`",
            list[responses.LogEvent],
            handlers.log,
            query=requests.LogQuery,
        ),
    )
