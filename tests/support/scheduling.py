"""Spreads test files over xdist workers.

Simulations use the time that live tests wait. Of three or more workers, the last runs at a low
priority, and only files that do not depend on real time. The others take those that do first.
When the last has run out of such files, it returns to the normal priority if it may, and takes
live files that mostly wait. Any others would overload two cores.
"""

import functools
import os
from pathlib import Path

from xdist.scheduler import LoadFileScheduling

from tests.support.costs import file_of, stored_seconds

BACKGROUND_NICENESS = 15
START_NICENESS = os.getpriority(os.PRIO_PROCESS, 0)
WAITING_CPU_SHARE_MAX = 0.35


def is_in_background(config_of_worker) -> bool:
    settings = getattr(config_of_worker, "workerinput", {})
    count = settings.get("workercount", 1)
    return count >= 3 and settings["workerid"] == f"gw{count - 1}"


def lower_priority_of_background_worker(config) -> None:
    runs_only_labs = "HVLAB_MODEL_STEPS" in os.environ  # `make model`
    if is_in_background(config) and not runs_only_labs:
        os.nice(BACKGROUND_NICENESS)


@functools.cache
def may_raise_priority() -> bool:
    try:
        os.nice(-1)
    except PermissionError:
        return False
    os.nice(1)
    return True


def restore_priority_for_live_test(item) -> None:
    is_real_time = depends_on_real_time(item.config.rootpath, file_of(item.nodeid))
    if is_real_time and is_in_background(item.config) and may_raise_priority():
        os.setpriority(os.PRIO_PROCESS, 0, START_NICENESS)


@functools.cache
def waiting_files() -> set[str]:
    cpu_s = stored_seconds("cpu_s")
    return {
        file
        for file, wall_s in stored_seconds("wall_s").items()
        if cpu_s[file] <= WAITING_CPU_SHARE_MAX * wall_s
    }


@functools.cache
def depends_on_real_time(root: Path, file: str) -> bool:
    """The scheduler gets only the names of the tests, so it looks for their marks in the source."""
    return bool({"live", "io"} & set(Path(file).parts)) or "mark.live" in (root / file).read_text()


def next_file(files, is_background, is_real_time, wall_s, waiting=()):
    """Return the file that a worker runs next, or None. The longest files start first."""
    allowed = [file for file in files if not (is_background and is_real_time(file))]
    if not allowed:
        allowed = [file for file in files if file in waiting]
    return max(allowed, key=lambda file: (is_real_time(file), wall_s.get(file, 0)), default=None)


class Scheduler(LoadFileScheduling):
    def _assign_work_unit(self, node) -> None:
        is_real_time = functools.partial(depends_on_real_time, self.config.rootpath)
        file = next_file(
            self.workqueue,
            is_in_background(node),
            is_real_time,
            wall_s=stored_seconds("wall_s"),
            waiting=waiting_files() if may_raise_priority() else (),
        )
        if file is None:
            node.shutdown()
            return
        self.workqueue.move_to_end(file, last=False)
        super()._assign_work_unit(node)
