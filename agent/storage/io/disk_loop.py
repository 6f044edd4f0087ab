"""The disk loop: a separate event loop thread, so that disk I/O and heartbeats do not interfere."""

import asyncio
import contextlib
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

import uvloop

from protocol.errors import ClusterError

T = TypeVar("T")

STOP_TIMEOUT_S = 10.0


async def run_to_completion(work: Coroutine[Any, Any, T]) -> T:
    """Run `work` to completion even if the caller is cancelled.

    The cancellation propagates only afterwards, when none of the I/O can still reach a disk.
    """
    task = asyncio.get_running_loop().create_task(work)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task})
        if not task.cancelled():
            task.exception()
        raise


class DiskLoop:
    """The thread and event loop on which all disk objects are created and used. Call `start`."""

    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop = uvloop.new_event_loop()
        self.loop.set_exception_handler(self._handle_exception)
        self._on_crash: Callable[[Exception], None] | None = None
        self._thread = threading.Thread(target=self._run_thread, name="disks", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def watch(self, on_crash: Callable[[Exception], None]) -> None:
        """Set a callback, run on the disk thread, for unexpected exceptions that nobody awaits."""
        self._on_crash = on_crash

    def _handle_exception(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        match context.get("exception"):
            case OSError() | ClusterError():
                pass
            case Exception() as bug if self._on_crash is not None:
                self._on_crash(bug)
                return
        loop.default_exception_handler(context)

    @property
    def is_running(self) -> bool:
        return self._thread.is_alive()

    def _run_thread(self) -> None:
        asyncio.set_event_loop(self.loop)
        try:
            self.loop.run_forever()
            pending = asyncio.all_tasks(self.loop)
            for task in pending:
                task.cancel()
            if pending:
                self.loop.run_until_complete(asyncio.wait(pending, timeout=STOP_TIMEOUT_S))
        finally:
            self.loop.close()

    def call_soon(self, call: Callable[[], object]) -> None:
        """Schedule a call from any thread, in FIFO order. Does nothing once the loop is closed."""
        with contextlib.suppress(RuntimeError):
            self.loop.call_soon_threadsafe(call)

    async def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` on the disk loop from another loop, and return its result."""
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self.loop))

    async def stop(self) -> None:
        """Stop the loop, after all its users have stopped. Idempotent."""
        if self._thread.is_alive():
            self.call_soon(self.loop.stop)
            await asyncio.to_thread(self._thread.join, STOP_TIMEOUT_S)
        elif not self.loop.is_closed():
            self.loop.close()
