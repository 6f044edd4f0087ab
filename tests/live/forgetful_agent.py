"""A mutant agent that never marks page 0, which holds the guest's registers, as dirty."""

import sys

from agent.__main__ import main
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.io.hot_page_tracker import HotPageTracker
from agent.memory.page_runs import Runs, all_pages, minus
from agent.migration.io.source import Source
from agent.vm.io.worker_handle import VmWorker


class ForgetfulTracker(HotPageTracker):
    def collect(self) -> Runs:
        return minus(super().collect(), all_pages(1))

    def scan(self) -> Runs:
        return minus(super().scan(), all_pages(1))

    def take(self, among: Runs) -> Runs:
        return minus(super().take(among), all_pages(1))


class ForgetfulSource(Source):
    def _create_tracker(self, worker: VmWorker) -> DirtyTracker:
        return ForgetfulTracker(worker.tracker(), worker.memory.pages)


if __name__ == "__main__":
    sys.exit(main(ForgetfulSource))
