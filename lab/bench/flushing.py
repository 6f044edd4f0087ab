"""What the disk takes of a commit, which no program can make shorter."""

import os
import tempfile
from pathlib import Path
from statistics import median
from time import perf_counter, sleep

COMMIT_BYTES = 32 * 1024
"""About what SQLite writes into its log for the commit of a migration."""

TRIES = 5
REST_S = 0.01
"""Between two: commits come to a disk that has nothing to do, which takes longer to begin."""


def flush_s(folder: Path) -> float:
    """To have as much on the disk of `folder`, where there was something before: the median."""
    took_s, content = [], os.urandom(COMMIT_BYTES)
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        for _ in range(TRIES + 1):
            sleep(REST_S)
            began_s = perf_counter()
            os.pwrite(file.fileno(), content, 0)
            os.fdatasync(file.fileno())
            took_s.append(perf_counter() - began_s)
    return median(took_s[1:])
