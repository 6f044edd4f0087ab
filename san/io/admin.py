"""Fault injection for the SAN: one JSON object per line on a Unix socket in its state directory."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from protocol.io.unix_server import start_unix_server
from san.io.target import Target

JsonObject = dict[str, Any]


class AdminServer:
    """Serves `cut`, `heal`, `slow`, `hits` and `show`, with one reply line per request."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._server: asyncio.Server | None = None

    async def listen(self, path: Path) -> None:
        _remove_stale_socket(path)
        self._server = await start_unix_server(self._serve, path)

    def close(self) -> None:
        if self._server is not None:
            self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                writer.write(json.dumps(self.answer(line)).encode() + b"\n")
                await writer.drain()
        except (ConnectionError, ValueError):
            pass  # the client disconnected or sent an overlong line
        finally:
            writer.close()

    def answer(self, line: bytes) -> JsonObject:
        handlers: dict[object, Callable[[JsonObject], JsonObject]] = {
            "cut": self._cut,
            "heal": self._heal,
            "slow": self._slow,
            "hits": self._hits,
            "show": self._show,
        }
        try:
            request = json.loads(line)
            return handlers[request["do"]](request)
        except (ValueError, TypeError, KeyError) as error:
            return {"error": f"invalid request ({error!r}): expected cut, heal, slow, hits or show"}

    def _cut(self, request: JsonObject) -> JsonObject:
        source, portal = str(request["from"]), request.get("portal")
        self._target.cut.add((source, portal))
        closed = 0
        for connection in list(self._target.connections.values()):
            if connection.peer == source and portal in (None, connection.portal):
                connection.abort()
                self._target.reset_sources.add(source)
                closed += 1
        return {"closed": closed}

    def _heal(self, request: JsonObject) -> JsonObject:
        self._target.cut.discard((str(request["from"]), request.get("portal")))
        self._target.reset_sources.discard(str(request["from"]))
        return {"closed": 0}

    def _slow(self, request: JsonObject) -> JsonObject:
        self._target.delay_s = max(0.0, float(request["delay_s"]))
        self._target.has_delayed = False
        return {"delay_s": self._target.delay_s}

    def _hits(self, request: JsonObject) -> JsonObject:
        return {"reset": sorted(self._target.reset_sources), "delayed": self._target.has_delayed}

    def _show(self, request: JsonObject) -> JsonObject:
        initiators = dict(self._target.core.sessions)
        return {
            "connections": [
                {
                    "from": connection.peer,
                    "portal": connection.portal,
                    "initiator": initiators.get(connection.number),
                }
                for connection in self._target.connections.values()
            ],
            "cut": [{"from": source, "portal": portal} for source, portal in self._target.cut],
            "delay_s": self._target.delay_s,
        }


def _remove_stale_socket(path: Path) -> None:
    """Remove a socket file left by an unclean shutdown."""
    path.unlink(missing_ok=True)
