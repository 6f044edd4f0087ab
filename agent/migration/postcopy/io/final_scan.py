"""The last look of a post-copy at the source: what the guest wrote after it was named."""

from dataclasses import dataclass

from agent.memory.page_runs import Runs
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.postcopy.wire import LatePages, late_of
from protocol.names import VmSpec


@dataclass(frozen=True, slots=True)
class LastLook:
    """What it takes. `named`: what the target was told that it will lack."""

    round: int
    dirty: DirtyPages
    spec: VmSpec
    named: Runs
    most_pages: int

    def late(self) -> LatePages:
        """Blocks: call it in a thread, the guest paused."""
        unsent = self.dirty.begin(self.round, is_last=True)
        return late_of(unsent, self.named, self.spec, self.most_pages)
