"""Holds back reads until the coordinator has read its store.

Before that its cache is empty, and an answer from it would say that there is no cluster.
"""

import asyncio
from dataclasses import replace

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.route import Call, Reply, Route, error
from protocol.error_codes import ErrorCode

LOAD_TIMEOUT_S = 3.0
POLL_INTERVAL_S = 0.01


def after_loading(route: Route, core: CoreClient, timeout_s: float = LOAD_TIMEOUT_S) -> Route:
    """Return a route whose reads wait for the store, and get 503 after `timeout_s`.

    Other methods need no guard: the core declines them until it leads.
    """
    if route.method != "GET":
        return route

    async def handle(call: Call) -> Reply:
        clock = asyncio.get_running_loop().time
        deadline = clock() + timeout_s
        while not core.is_loaded:
            if clock() >= deadline:
                return _unavailable(core.snapshot.overview["out_of_space"])
            await asyncio.sleep(POLL_INTERVAL_S)
        return await route.handle(call)

    return replace(route, handle=handle)


def _unavailable(out_of_space: list[str]) -> Reply:
    remedy = " ".join(out_of_space) or "Check that the store is running, and retry."
    message = (
        f"The coordinator cannot read its store, so the state of the cluster is unknown. {remedy}"
    )
    return error(ErrorCode.STORE_UNAVAILABLE, message)
