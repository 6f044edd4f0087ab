"""The route and handler for event log queries."""

from http import HTTPStatus

from coordinator.io.api.event_stream import Feed
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import requests, responses


class LogOperations:
    def __init__(self, feed: Feed) -> None:
        self._feed = feed

    async def log(self, call: Call) -> Reply:
        query: requests.LogQuery = call.query
        wanted = LogFilter(
            query.since, query.until, query.level, query.node, query.id or (), query.group
        )
        events = await self._feed.select(query.after, query.limit, wanted)
        return Reply(HTTPStatus.OK, events)


def log_routes(do: LogOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/log",
            "log",
            "List events, oldest first: the newest ones, or those that follow `after`",
            list[responses.LogEvent],
            do.log,
            query=requests.LogQuery,
        ),
    )
