"""One attempt of this node as its source's edge has it: connections, thread, what is dirty."""

import asyncio
import ssl
import threading
from dataclasses import dataclass, field

from agent.actions import Connect
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.page_runs import Runs, no_runs
from agent.migration.io.control_stream import Talk
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.io.interrupted_round import BrokenOff
from agent.migration.postcopy.io.source import Serving
from agent.migration.stream.io.sender import PageSender
from agent.migration.stream.io.sender import RoundSent as PartSent
from protocol.io.threads import WorkThread
from protocol.messages import RoundRecord
from protocol.migration_options import Travel
from protocol.names import VmName

PassJob = asyncio.Future[RoundRecord]


@dataclass(slots=True)
class Outgoing:
    """One attempt, seen from the source. `dirty`: pages written since they were last sent.

    `turn`: which of its connections counts. `broken`: the one whose round has to go on, until there
    is a next; `parts`: what such ones had sent.
    """

    vm: VmName
    travel: Travel
    stop: threading.Event = field(default_factory=threading.Event)
    thread: WorkThread = field(default_factory=lambda: WorkThread("passes"))
    """Where its passes are sent and its guest's writes are looked for, one after the other."""

    job: asyncio.Task[None] | None = None
    pass_job: PassJob | None = None
    talk: Talk | None = None
    sender: PageSender | None = None
    tracker: DirtyTracker | None = None
    dirty: DirtyPages | None = None
    order: Connect | None = None
    trust: ssl.SSLContext | None = None
    """Whom its connections may be with, where they are encrypted."""

    serving: Serving | None = None
    named: Runs = field(default_factory=no_runs)
    """What the target was told that it will lack, before the pause."""

    leaves_by: frozenset[str] = frozenset()
    """The addresses of this node from which its pages travel."""

    turn: int = 0
    pass_s: float = 0.0
    broken: BrokenOff | None = None
    parts: list[PartSent] = field(default_factory=list)

    def least(self, rate_bytes_per_s: int) -> int:
        """The lower of what is asked for a pass and for all; 0 is no limit."""
        rates = (rate_bytes_per_s, self.travel.rate_bytes_per_s)
        return min((rate for rate in rates if rate), default=0)
