"""Spreads test files over xdist workers, so that simulations use the time that live tests wait.

The first two workers run the files that depend on real time, and then help with the rest. Further
workers run at a low priority, and only files that do not.
"""

import functools
import os
from pathlib import Path

from xdist.scheduler import LoadFileScheduling

FOREGROUND_WORKERS = ("gw0", "gw1")
BACKGROUND_NICENESS = 15


def lower_priority_of_background_worker(config) -> None:
    worker = getattr(config, "workerinput", {}).get("workerid")
    if worker and worker not in FOREGROUND_WORKERS:
        os.nice(BACKGROUND_NICENESS)


@functools.cache
def rank(root: Path, file: str) -> int:
    """Return 0 for a file that depends on real time, 1 for another slow one, and else 2."""
    source = (root / file).read_text()
    if {"live", "io"} & set(Path(file).parts) or "mark.live" in source:
        return 0
    return 1 if "mark.slow" in source else 2


class Scheduler(LoadFileScheduling):
    def _assign_work_unit(self, node) -> None:
        lowest = 0 if node.gateway.id in FOREGROUND_WORKERS else 1
        rank_of = functools.partial(rank, self.config.rootpath)
        files = [file for file in self.workqueue if rank_of(file) >= lowest]
        if not files:
            node.shutdown()
            return
        self.workqueue.move_to_end(min(files, key=rank_of), last=False)
        super()._assign_work_unit(node)
