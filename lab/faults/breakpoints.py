"""Listens at the breakpoints of a lab. `protocol.io.breakpoints` describes the exchange.

| point | who waits there |
|---|---|
| `call`, `return` | a pwsh, before and after a cmdlet |
| `S3` to `S14` | an agent, before that step of a migration |
| `job` | an agent, before it commits an export, a new checkpoint or a storage move |
| `boot` | `hvlab power restart`, while the node is off |
"""

import asyncio
import contextlib
import json
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from lab.process.home import LabRecord
from protocol.io.breakpoints import FOLDER
from protocol.io.unix_server import start_unix_server

CALL, RETURN, BOOT = "call", "return", "boot"

Hit = Mapping[str, Any]
Reply = Mapping[str, Any] | None
Handler = Callable[[Hit], Awaitable[Reply]]


@contextlib.asynccontextmanager
async def listening(lab: LabRecord, points: Iterable[str], handle: Handler) -> AsyncIterator[None]:
    """During the block, hold each process that reaches one of the points until `handle` returns."""
    exchanges: set[asyncio.Task[None]] = set()

    async def exchange(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError):  # the fault may have killed the process
            if (line := await reader.readline()).endswith(b"\n"):
                reply = await handle(json.loads(line))
                if not writer.is_closing():
                    writer.write(json.dumps(reply or {}).encode() + b"\n")

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(exchange(reader, writer))
        exchanges.add(task)
        task.add_done_callback(exchanges.discard)
        task.add_done_callback(lambda _task: writer.close())

    path = _create_folder(lab) / f"{'+'.join(points)}.{secrets.token_hex(4)}"
    server = await start_unix_server(accept, path)
    try:
        yield
    finally:
        path.unlink(missing_ok=True)
        server.close()
        for task in exchanges:
            task.cancel()
        await asyncio.gather(*exchanges, return_exceptions=True)


def _create_folder(lab: LabRecord) -> Path:
    """Create the folder, and a link to it for each agent, which knows only its own state folder."""
    folder = lab.state_dir / FOLDER
    folder.mkdir(mode=0o700, exist_ok=True)
    for node in lab.nodes:
        with contextlib.suppress(FileExistsError, FileNotFoundError):
            (lab.state_dir / "nodes" / node.name / FOLDER).symlink_to(Path("..", "..", FOLDER))
    return folder
