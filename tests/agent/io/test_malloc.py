"""malloc tuning, compared with and without each call in a fresh interpreter."""

import subprocess
import sys

PROGRAM = """
from concurrent.futures import ThreadPoolExecutor
from agent.io import malloc

def resident_mib():
    return int(open("/proc/self/statm").read().split()[1]) // 256

def work():
    buffers = [b"x" * (65536 + number) for number in range(128)]
    return max(buffers, key=id)  # the one that stays keeps the heap from shrinking

{before}
began = resident_mib()
threads = [ThreadPoolExecutor(1) for _ in range(4)]
kept = [thread.submit(work).result() for thread in threads]
{after}
print(resident_mib() - began)
"""


def grown_mib(before: str = "", after: str = "") -> int:
    """Return the RSS growth after four threads have each used 8 MiB in turn."""
    program = PROGRAM.format(before=before, after=after)
    return int(subprocess.check_output([sys.executable, "-c", program]))


def test_single_arena_lets_threads_reuse_freed_memory() -> None:
    assert grown_mib(before="malloc.use_single_arena()") < 16 < grown_mib()


def test_trim_releases_free_memory_in_middle_of_heap() -> None:
    assert grown_mib(after="malloc.trim()") < 16 < grown_mib()
