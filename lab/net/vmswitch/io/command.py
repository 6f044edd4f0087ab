"""The VM switch's command line: `python -m lab.net.vmswitch.io.command LAB_FOLDER`.

A worker runs it. It detaches at once, so that it survives the faults of that worker's node, and
exits if the lab already has a switch.
"""

import argparse
import fcntl
import os
import sys
from pathlib import Path

from lab.net.fabric.switch_config import NAME, write_process
from protocol.io.os_errors import in_words


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m lab.net.vmswitch.io.command",
        description="Connect the network adapters and consoles of a lab's Linux guests.",
    )
    parser.add_argument("folder", type=Path, help="the lab's folder")
    parser.add_argument(
        "--foreground", action="store_true", help="run until SIGTERM, and log to standard error"
    )
    args = parser.parse_args()
    folder: Path = args.folder
    os.umask(0o077)
    if args.foreground:
        return _run(folder, ends_with_lab=False)
    try:
        lock = os.open(folder / f"{NAME}.lock", os.O_WRONLY | os.O_CREAT)
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        log = os.open(folder / "logs" / f"{NAME}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    except BlockingIOError:
        return 0
    except OSError as error:
        sys.stderr.write(f"{NAME}: {in_words(error)}\n")
        return 1
    if os.fork():
        return 0
    write_process(folder, os.getpid())  # before leaving the node's session: it is never unowned
    os.setsid()
    for output in (sys.stdout, sys.stderr):
        os.dup2(log, output.fileno())
    return _run(folder, ends_with_lab=True)


def _run(folder: Path, *, ends_with_lab: bool) -> int:
    from lab.net.vmswitch.io.program import run

    return run(folder, ends_with_lab=ends_with_lab)


if __name__ == "__main__":
    sys.exit(main())
