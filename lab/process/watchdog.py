"""A watchdog that ends everything a process has started, if that process is killed.

A lab's programs leave their launcher's session, and forked ones are not even its descendants. But
they all have its environment, so the watchdog finds them by a tag there. It waits on a pipe whose
write end only the watched process holds, and does not depend on the fork server.
"""

import asyncio
import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator

from lab.process.procfs import with_variable
from lab.process.spawn import terminate
from protocol.io.packages import child_environment

TAGS_VARIABLE = "HVLAB_WATCHDOGS"
"""The tags of all watchdogs that watch a process, separated by spaces."""

STOP_TIMEOUT_S = 5.0


@contextlib.contextmanager
def use_watchdog() -> Iterator[None]:
    """If this process dies inside the block, end all that it has started there, also indirectly."""
    tag = os.urandom(16).hex()
    outer_tags = os.environ.get(TAGS_VARIABLE, "")
    with subprocess.Popen(
        [sys.executable, "-m", "lab.process.watchdog", tag],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,  # or it would die with this process's group or terminal
        env=child_environment(),
    ) as watchdog:
        os.environ[TAGS_VARIABLE] = f"{outer_tags} {tag}".strip()
        try:
            yield
        finally:
            watchdog.kill()
            os.environ[TAGS_VARIABLE] = outer_tags


async def _end_tagged(tag: str) -> None:
    # Repeat, because one of them may have been starting a node.
    while tagged := with_variable(TAGS_VARIABLE, lambda tags: tag in tags.split()):
        await terminate(tagged, STOP_TIMEOUT_S)


def main() -> None:
    sys.stdin.read()
    asyncio.run(_end_tagged(sys.argv[1]))


if __name__ == "__main__":
    main()
