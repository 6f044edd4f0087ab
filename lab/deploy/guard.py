"""A watchdog process that stops the labs of a chaos run or an experiment if the runner is killed.

It blocks on a pipe whose write end only the runner holds, so it wakes however the runner exits.
After an orderly exit there is nothing left to clean up.
"""

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cli.io.runner import run
from lab.deploy.reaper import reap_orphans
from lab.process.home import Home
from protocol.io.packages import child_environment


@contextlib.contextmanager
def guarded(home: Home) -> Iterator[None]:
    """Run the watchdog during the block, so that labs registered with the reaper end with this
    process.
    """
    argv = [sys.executable, "-m", "lab.deploy.guard", str(home.root)]
    # Use a new session, so that killing the runner's terminal does not kill the watchdog.
    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, start_new_session=True, env=child_environment()
    ):
        yield


def main() -> None:
    sys.stdin.read()
    run(reap_orphans(Home(Path(sys.argv[1]))))


if __name__ == "__main__":
    main()
