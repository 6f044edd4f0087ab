"""The entry point of a node's WinRM endpoint, which `hvlab up --winrm` starts."""

import argparse
import logging
import os
import sys
from pathlib import Path

from protocol.io.os_errors import in_words
from windows.winrm.io.reaper import start_reaper


def parse_args() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m windows.winrm",
        description="Serve WinRM for one node of a running lab, on loopback.",
    )
    parser.add_argument("--lab-dir", required=True, type=Path, help="the lab's folder")
    parser.add_argument("--node", required=True, help="name of the node")
    parser.add_argument("--port", required=True, type=int, help="TCP port")
    parser.add_argument("--pwsh", required=True, type=Path, help="the PowerShell program")
    parser.add_argument("--ready-fd", type=int, help="file descriptor for the ready notification")
    return parser.parse_args()


def main() -> int:
    args = parse_args()
    os.umask(0o077)
    start_reaper(*(() if args.ready_fd is None else (args.ready_fd,)))
    # Imported after the fork, which keeps the reaper small.
    from lab.common.errors import LabError
    from windows.winrm.io.program import run

    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    logging.getLogger("windows.winrm").setLevel(logging.INFO)
    try:
        run(args.lab_dir, args.node, args.port, args.pwsh, args.ready_fd)
    except (LabError, OSError) as error:
        sys.stderr.write(f"{in_words(error)}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
