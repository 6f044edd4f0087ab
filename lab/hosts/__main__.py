"""The supervisor's process: `python -m lab.hosts FOLDER [FD]`. Use `hvlab hosts start` instead.

FD receives "ready" once the programs listen, or else the reason why they do not.
"""

import asyncio
import contextlib
import os
import sys
from pathlib import Path

from lab.errors import LabError
from lab.hosts.control import READY
from lab.hosts.supervisor import supervise


def main(folder: str, *descriptors: str) -> int:
    os.umask(0o077)
    waiting = list(map(int, descriptors))

    def report(text: str) -> None:
        while waiting:
            with contextlib.suppress(OSError), os.fdopen(waiting.pop(), "wb") as pipe:
                pipe.write(os.fsencode(text))

    try:
        asyncio.run(supervise(Path(folder), lambda: report(READY)))
    except (LabError, OSError) as exc:
        sys.stderr.write(f"hvlab: {exc}\n")
        report(str(exc))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
