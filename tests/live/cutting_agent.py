"""An agent whose migration connection breaks twice during the first rounds."""

import asyncio
import contextlib
import socket
import sys
from collections.abc import Callable

from agent.__main__ import main
from agent.migration.io.source import OutgoingMigration, Source
from protocol.messages import RoundRecord

CUT_AT_PAGES = 2000


class CutSource(Source):
    cuts = 0

    async def _run_in_thread(
        self, going: OutgoingMigration, work: Callable[[], RoundRecord]
    ) -> RoundRecord:
        job, sender = asyncio.ensure_future(super()._run_in_thread(going, work)), going.sender
        assert sender is not None
        while not job.done() and self.cuts < 2:
            if sender.moved_pages > CUT_AT_PAGES:
                self.cuts += 1
                for lane in sender._channels:
                    with contextlib.suppress(OSError):  # the sender ends them all, once one broke
                        lane.stream._sock.shutdown(socket.SHUT_RDWR)
                break
            await asyncio.wait({job}, timeout=0.001)
        return await job


if __name__ == "__main__":
    sys.exit(main(CutSource))
