"""The coordinator's task that rotates the log files of a lab."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import structlog

from protocol.io.log_rotation import LogRotation
from protocol.io.os_errors import in_words

CHECK_INTERVAL_S = 5.0


@contextlib.asynccontextmanager
async def rotating(rotation: LogRotation | None) -> AsyncIterator[None]:
    """Rotate full logs in the background while the context is open."""
    tasks = [] if rotation is None else [asyncio.create_task(_rotate_periodically(rotation))]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _rotate_periodically(rotation: LogRotation) -> None:
    """A failure is logged once, and retried."""
    log = structlog.get_logger(part="history")
    errors: dict[str, str] = {}
    while True:
        for path in rotation.full_logs():
            try:
                await asyncio.to_thread(rotation.rotate, path)
                errors.pop(path.name, None)
            except OSError as exc:
                if errors.get(path.name) != in_words(exc):
                    log.warning("log-rotation-failed", file=str(path), reason=in_words(exc))
                errors[path.name] = in_words(exc)
        await asyncio.sleep(CHECK_INTERVAL_S)
