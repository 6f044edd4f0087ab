"""The coordinator's HTTP API on a simulated cluster: the real route handlers, in virtual time.

Code that drives a live lab through a `Client` can therefore drive a simulated one.
"""

import asyncio
import json
import re
import selectors
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import Any, cast
from urllib.parse import parse_qsl, unquote
from zlib import crc32

from pydantic import ValidationError

from cli.errors import error_for_response
from cli.io.client import Client
from cli.io.http import Http
from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.core_client import REQUEST_TIMEOUT_S, TIMED_OUT
from coordinator.io.api.pacing import EncodedJson, to_json
from coordinator.io.api.registry import Handlers, routes
from coordinator.io.api.route import BASE, Call, Reply, error
from coordinator.io.api.validation_errors import describe_error
from coordinator.io.driver import Backend
from coordinator.requests import Request, Response
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.interface import Store
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.world import World
from protocol.error_codes import ErrorCode

ANSWER_STEP_S = 0.002

TakeSnapshot = Callable[[], StatusSnapshot]


class _Backend:
    """The leading coordinator, as the handlers see it."""

    def __init__(self, cluster: SimCluster, snapshot: TakeSnapshot | None) -> None:
        self._cluster = cluster
        self._snapshot = snapshot

    @property
    def is_loaded(self) -> bool:
        return self._cluster.core.is_loaded

    def snapshot(self) -> StatusSnapshot:
        if self._snapshot is not None:
            return self._snapshot()
        return self._cluster.core.snapshot(lazy=True)

    async def ask(self, request: Request) -> Response:
        answers, world = list[Response](), self._cluster.world
        self._cluster.submit(request, answers.append)
        world.run_while(lambda: not answers, world.now + REQUEST_TIMEOUT_S, ANSWER_STEP_S)
        return answers[0] if answers else TIMED_OUT


class _Transport(Http):
    """Calls the handlers directly. Routes that read the log or old migrations need `store`."""

    def __init__(
        self, cluster: SimCluster, snapshot: TakeSnapshot | None, store: Store | None
    ) -> None:
        backend = _Backend(cluster, snapshot)
        stream = EventStream(cast(Store, store), backend.snapshot)
        self._routes = [
            (re.compile(BASE + re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", route.path)), route)
            for route in routes(Handlers(cast(Backend, backend), stream, cluster.config.timing))
        ]

    async def request(
        self,
        base: str,
        method: str,
        path: str,
        params: dict[str, str] | None,
        body: dict[str, Any] | None,
        on_connected: Callable[[], None] = lambda: None,
    ) -> Any:
        if body and path == f"{BASE}/vms":  # the handler would draw a seed that differs each run
            body = {"seed": crc32(body["name"].encode()), **body}
        path, _, query = path.partition("?")
        reply = await self._handle(
            method, path, dict(parse_qsl(query)) | (params or {}), body or {}
        )
        data = reply.data
        data = json.loads("".join(data.pieces) if isinstance(data, EncodedJson) else to_json(data))
        if reply.status >= HTTPStatus.BAD_REQUEST:
            problem = data["error"]
            raise error_for_response(reply.status, problem["code"], problem["message"], data)
        return data

    async def _handle(
        self, method: str, path: str, params: dict[str, str], body: dict[str, Any]
    ) -> Reply:
        route, match = next(
            (route, match)
            for pattern, route in self._routes
            if route.method == method and (match := pattern.fullmatch(path))
        )
        parsed: list[Any] = []
        for model, given in ((route.body, body), (route.query, params)):
            try:
                parsed.append(model and model.model_validate_json(json.dumps(given)))
            except ValidationError as exc:
                assert model is not None
                message = describe_error(exc, model)
                return error(ErrorCode.BAD_REQUEST, message)
        names = {key: unquote(name) for key, name in match.groupdict().items()}
        return await route.handle(Call(names, *parsed))


class SimClient(Client):
    """With `snapshot`, it reads that status instead of the leader's, such as a follower's."""

    def __init__(
        self, cluster: SimCluster, snapshot: TakeSnapshot | None = None, store: Store | None = None
    ) -> None:
        super().__init__("simulated")
        self._http = _Transport(cluster, snapshot, store)


class _WorldSelector(selectors.SelectSelector):
    """Runs the simulation for as long as the event loop would sleep."""

    def __init__(self, world: World) -> None:
        super().__init__()
        self._world = world

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        assert timeout is not None, "the simulation cannot wait for files, threads or processes"
        self._world.run(self._world.now + timeout)
        return []


class _WorldLoop(asyncio.SelectorEventLoop):
    def __init__(self, world: World) -> None:
        self._world = world
        super().__init__(_WorldSelector(world))

    def time(self) -> float:
        return self._world.now


def run_client(
    cluster: SimCluster,
    work: Callable[[Client], Coroutine[Any, Any, None]],
    store: Store | None = None,
) -> None:
    """Run `work` with a client of the cluster's API. Its sleeps advance the simulation."""

    def run() -> None:
        with asyncio.Runner(loop_factory=lambda: _WorldLoop(cluster.world)) as runner:
            runner.run(work(SimClient(cluster, store=store)))

    with ThreadPoolExecutor(1) as thread:  # the caller's thread may have a running event loop
        thread.submit(run).result()
