"""Measure disk flush latency, the lower bound for a commit."""

import os
import tempfile
from pathlib import Path
from statistics import median
from time import perf_counter, sleep

COMMIT_BYTES = 32 * 1024
"""Roughly what SQLite writes to its WAL for a migration's commit."""

SAMPLES = 5
PAUSE_S = 0.01
"""The pause between samples. Real commits reach an idle disk, which is slower to respond."""


def measure_flush_s(folder: Path) -> float:
    """Return the median time to overwrite and flush COMMIT_BYTES in `folder`."""
    took_s, content = [], os.urandom(COMMIT_BYTES)
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        for _ in range(SAMPLES + 1):
            sleep(PAUSE_S)
            began_s = perf_counter()
            os.pwrite(file.fileno(), content, 0)
            os.fdatasync(file.fileno())
            took_s.append(perf_counter() - began_s)
    return median(took_s[1:])
