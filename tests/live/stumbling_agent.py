"""A mutant agent: node1 skips a dirty page in its first outgoing migration only."""

import sys

from agent.__main__ import main
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.migration.io.source import Source
from agent.vm.io.worker_handle import VmWorker
from tests.live.dropping_agent import Dropping


class StumblingSource(Source):
    has_stumbled = "node1" not in sys.argv

    def _create_tracker(self, worker: VmWorker) -> DirtyTracker:
        exact = super()._create_tracker(worker)
        if self.has_stumbled:
            return exact
        self.has_stumbled = True
        return Dropping(exact)


if __name__ == "__main__":
    sys.exit(main(StumblingSource))
