"""Ends the labs of a chaos whose runner was killed, with all that was hurt in them.

It reads a pipe that only the runner holds: the kernel closes it, however the runner ends. The
runner's own end is in order, and leaves nothing to do.
"""

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cli.io.runner import run
from hvlab._root import child_environment
from lab.home import Home
from lab.process.reaper import clear


@contextlib.contextmanager
def guarded(home: Home) -> Iterator[None]:
    """Labs that a keeper knows end with this process, even if nobody asks it to end them."""
    words = [sys.executable, "-m", "lab.chaos.guard", str(home.root)]
    # In a session of its own: who kills the runner's terminal does not reach it.
    with subprocess.Popen(
        words, stdin=subprocess.PIPE, start_new_session=True, env=child_environment()
    ):
        yield


def main() -> None:
    sys.stdin.read()
    run(clear(Home(Path(sys.argv[1]))))


if __name__ == "__main__":
    main()
