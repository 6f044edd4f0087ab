"""A recording of a live lab for as long as a block runs, without the SAN's write log."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.process.home import LabRecord
from lab.verify.checker.record import Line
from lab.verify.recording.live import LiveRecorder

START_TIMEOUT_S = 30.0


@contextlib.asynccontextmanager
async def recording_guests(
    lab: LabRecord, api: Client, write: Callable[[Line], None]
) -> AsyncIterator[None]:
    """Record what the account of disruptions needs. Raises LabError if recording ends early."""
    started = asyncio.Event()

    def on_line(line: Line) -> None:
        started.set()
        write(line)

    recorder = LiveRecorder(lab, api, on_line, reads_memory=False, records_causes=False)
    task = asyncio.create_task(recorder.record())
    try:
        async for _ in Poll(START_TIMEOUT_S):
            if started.is_set() or task.done():
                break
        yield
        if task.done():
            raise LabError(f"The recording ended early: {task.exception() or 'the lab stopped'}.")
        write(await recorder.catch_up())
    finally:
        recorder.stop.set()
        task.cancel()  # it would go on to read the SAN's log
        await asyncio.gather(task, return_exceptions=True)
