"""Each in an interpreter of its own, whose heap has no past: with the call, and without."""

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
    """After four threads, one after the other, have used 8 MiB each."""
    program = PROGRAM.format(before=before, after=after)
    return int(subprocess.check_output([sys.executable, "-c", program]))


def test_a_thread_uses_what_another_has_freed() -> None:
    assert grown_mib(before="malloc.use_single_arena()") < 16 < grown_mib()


def test_what_is_free_in_the_middle_of_the_heap_goes_back() -> None:
    assert grown_mib(after="malloc.trim()") < 16 < grown_mib()
