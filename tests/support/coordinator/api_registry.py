"""Shared set-up for tests of `coordinator/io/api/registry.py`."""

from typing import Any

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.registry import Handlers, routes
from protocol.names import Timing
from tests.coordinator.store.instant_store import InstantStore


class Nobody:
    """A stub backend that must not be called; these tests only list routes."""

    def snapshot(self) -> Any:
        raise AssertionError("nobody is asked")

    async def ask(self, request: Any) -> Any:
        raise AssertionError("nobody is asked")

    async def serve(self, link: Any) -> None:
        raise AssertionError("nobody is asked")


def all_routes():
    return routes(Handlers(Nobody(), EventStream(InstantStore(), Nobody().snapshot), Timing()))
