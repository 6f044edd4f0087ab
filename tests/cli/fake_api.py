"""A fake coordinator API that serves canned responses over HTTP and records requests."""

import asyncio
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from tests.cli.api_contract import find_route, violations

PREFIX = "/api/v1"


@dataclass
class FakeApi:
    """`answers` maps "METHOD /path" to (status, body) pairs. The last pair repeats."""

    answers: dict[str, list[tuple[int, Any]]] = field(default_factory=dict)
    streams: list[bytes] = field(default_factory=list)
    asked: list[tuple[str, Any]] = field(default_factory=list)
    url: str = ""
    credentials: str = ""
    """The credentials of the last request."""

    def respond(self, question: str, *answers: tuple[int, Any]) -> None:
        """Set the answers to a request. Fail if the real API could not give one of them.

        Status 0 breaks the connection. Assign to `answers` to imitate another server.
        """
        for status, body in answers:
            problems = violations(question, status, body) if status else []
            assert not problems, f"the API cannot answer {question} like this: {problems}"
        self.answers[question] = list(answers)

    def accept(self, request: str, body: Any) -> None:
        """Answer with `body` and the route's status for success."""
        route = find_route(request)
        assert route is not None, f"the API has no route for {request}"
        self.respond(request, (route.status, body))

    def bodies(self, question: str) -> list[Any]:
        return [body for asked, body in self.asked if asked == question]

    async def answer(self, request: web.Request) -> web.StreamResponse:
        path = request.path.removeprefix(PREFIX)
        question = f"{request.method} {path}"
        if question == "GET /log" and question not in self.answers:
            return web.json_response([])  # commands that wait look for lost memory in the log
        if question == "GET /status/summary" and question not in self.answers:
            return web.json_response({})  # a client reads the release before its first write
        body = await request.json() if request.body_exists else dict(request.query)
        self.asked.append((question, body))
        self.credentials = request.headers.get("Authorization", "")
        if path == "/events" and self.streams:
            return await self.stream(request)
        answers = self.answers.get(question, [(404, error("unknown", f"no {question} here."))])
        status, reply = answers.pop(0) if len(answers) > 1 else answers[0]
        if status == 0:  # the connection breaks before there is an answer
            assert request.transport is not None
            request.transport.abort()
        return web.json_response(reply, status=status or 200)

    async def stream(self, request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
        await response.prepare(request)
        await response.write(self.streams.pop(0))
        return response


def error(code: str, message: str) -> dict[str, Any]:
    return {"error": {"code": code, "message": message}}


@contextmanager
def serving(api: FakeApi, secret: ssl.SSLContext | None = None) -> Iterator[FakeApi]:
    """Serve in a thread, since the program under test has a loop of its own."""
    loop = asyncio.new_event_loop()
    ready, done = threading.Event(), asyncio.Event()

    async def live() -> None:
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", api.answer)
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=secret)
        await site.start()
        host, port = runner.addresses[0][:2]
        api.url = f"{site.name.partition(':')[0]}://{host}:{port}"
        ready.set()
        await done.wait()
        await runner.cleanup()

    thread = threading.Thread(target=lambda: loop.run_until_complete(live()))
    thread.start()
    try:
        assert ready.wait(10)
        yield api
    finally:
        loop.call_soon_threadsafe(done.set)
        thread.join()
        loop.close()
