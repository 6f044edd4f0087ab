"""The negative control of the heartbeat benchmark: an agent that sends pages on the event loop.

It takes the same arguments as `python -m agent`. The check must fail with this agent, or it proves
nothing.
"""

import sys
from collections.abc import Callable

from agent.__main__ import main
from agent.migration.io.source import OutgoingMigration, Source
from protocol.messages import RoundRecord


class SourceOnLoop(Source):
    """A deliberately faulty source that blocks the event loop while it sends a round."""

    async def _run_in_thread(
        self, outgoing: OutgoingMigration, work: Callable[[], RoundRecord]
    ) -> RoundRecord:
        return work()


if __name__ == "__main__":
    sys.exit(main(SourceOnLoop))
