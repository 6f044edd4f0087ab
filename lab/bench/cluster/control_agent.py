"""The control of the heartbeat check: an agent that sends its pages on the event loop.

`python -m lab.bench.cluster.control_agent` takes the words of `python -m agent`. With it the check
must fail, or it would prove nothing.
"""

import sys
from collections.abc import Callable

from agent.__main__ import main
from agent.migration.io.source import Outgoing, Source
from protocol.messages import RoundRecord


class SourceOnLoop(Source):
    """Wrong on purpose: while a round is sent, nothing else of the agent runs."""

    async def _pass(self, going: Outgoing, work: Callable[[], RoundRecord]) -> RoundRecord:
        return work()


if __name__ == "__main__":
    sys.exit(main(SourceOnLoop))
