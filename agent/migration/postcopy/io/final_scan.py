"""The source's final dirty scan in a post-copy, which finds the late pages."""

from dataclasses import dataclass

from agent.memory.page_runs import Runs
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.postcopy.wire import LatePages, split_late_pages
from protocol.names import VmSpec


@dataclass(frozen=True, slots=True)
class FinalScan:
    """The inputs of the scan.

    `discarded`: the pages that the target was already told to discard.
    """

    round: int
    dirty: DirtyPages
    spec: VmSpec
    discarded: Runs
    pages_max: int

    def run(self) -> LatePages:
        """Scan the paused guest's memory. Blocks, so call it in a thread."""
        unsent = self.dirty.begin(self.round, is_last=True)
        return split_late_pages(unsent, self.discarded, self.spec, self.pages_max)
