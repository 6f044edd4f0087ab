"""The supervisor's process: `python -m lab.hosts FOLDER [--only-etcd] [FD]`.

Use `hvlab hosts start` instead. FD receives "ready" once the programs listen, and a line for each
thing that still waits, or else the reason why they do not listen.
"""

import asyncio
import contextlib
import os
import sys
from pathlib import Path

from lab.common.errors import LabError
from lab.hosts.control import ONLY_ETCD_OPTION, READY
from lab.hosts.supervisor import supervise
from protocol.io.os_errors import in_words


def main(folder: str, *arguments: str) -> int:
    os.umask(0o077)
    waiting = [int(argument) for argument in arguments if argument != ONLY_ETCD_OPTION]

    def report(text: str) -> None:
        while waiting:
            with contextlib.suppress(OSError), os.fdopen(waiting.pop(), "wb") as pipe:
                pipe.write(os.fsencode(text))

    def report_ready(notes: list[str]) -> None:
        report("\n".join((READY, *notes)))

    try:
        asyncio.run(supervise(Path(folder), report_ready, only_etcd=ONLY_ETCD_OPTION in arguments))
    except (LabError, OSError) as exc:
        sys.stderr.write(f"hvlab: {in_words(exc)}\n")
        report(in_words(exc))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
