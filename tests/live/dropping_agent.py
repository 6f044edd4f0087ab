"""A mutant agent whose dirty-page tracker drops the last dirty page."""

import sys

from agent.__main__ import main
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.page_runs import Runs, runs_from_numbers
from agent.migration.io.source import Source
from agent.vm.io.worker_handle import VmWorker


class Dropping:
    """Wraps a tracker and omits the last dirty page."""

    def __init__(self, exact: DirtyTracker) -> None:
        self.name, self.marks_before_write = exact.name, exact.marks_before_write
        self.begin = exact.begin
        self.close = exact.close
        self.peek, self.take = exact.peek, exact.take
        self._exact = exact

    def collect(self) -> Runs:
        return runs_from_numbers(self._exact.collect().numbers()[:-1])

    def scan(self) -> Runs:
        return runs_from_numbers(self._exact.scan().numbers()[:-1])


class DroppingSource(Source):
    def _create_tracker(self, worker: VmWorker) -> DirtyTracker:
        return Dropping(super()._create_tracker(worker))


if __name__ == "__main__":
    sys.exit(main(DroppingSource))
