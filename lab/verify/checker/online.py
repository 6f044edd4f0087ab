"""An online check of I1, that no two copies of a VM run at once, while the record is being written.

All other invariants are checked on the complete record.
"""

from collections import defaultdict

from lab.verify.checker.copies import Run, advance_run, find_overlap
from lab.verify.checker.finding import Counterexample
from lab.verify.checker.record import Guest, Line

RETENTION_S = 60.0
"""A run that ended this long ago is dropped.

If its copy resumes, the copy's next line adds the run again.
"""


class SingleCopyMonitor:
    """Processes lines as they are written and keeps the latest run of each recent copy."""

    def __init__(self) -> None:
        self._runs: defaultdict[str, dict[str, Run]] = defaultdict(dict)
        self._names: dict[str, str] = {}

    def on_line(self, line: Line) -> Counterexample | None:
        """Process a line, and return a counterexample if it shows two copies running at once."""
        if not isinstance(line, Guest):
            return None
        former_name = self._names.get(line.copy, line.vm)
        if former_name != line.vm:
            self._runs[line.vm] = self._runs.pop(former_name, {})
        self._names[line.copy] = line.vm
        if line.does == "gone":
            del self._names[line.copy]
        runs = self._runs[line.vm]
        run = advance_run(runs.get(line.copy), line)
        if run is None:
            return None
        runs[line.copy] = run
        for other in list(runs.values()):
            first, second = sorted((run, other), key=lambda copy: copy.began_s)
            if overlap := find_overlap(line.vm, first, second):
                return overlap
            if other.ended_s < run.began_s - RETENTION_S:
                del runs[other.copy]
        return None
