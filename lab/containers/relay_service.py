"""`python -m lab.containers.relay_service FOLDER` runs the `link_relay` once a container needs it.

Most labs have no delay, so until then it only listens, and loads nothing.
"""

import os
import select
import socket
import sys
from pathlib import Path

from lab.net.compose import RELAY_PID, RELAY_SOCKET
from protocol.io.unix_path import short_path


def main(folder: Path) -> None:
    for name in (RELAY_SOCKET, RELAY_PID):
        (folder / name).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        with short_path(folder / RELAY_SOCKET) as path:
            listener.bind(path)
        listener.listen()
        select.select([listener], [], [])
        from lab.containers.link_relay import run  # deferred: it takes most of the memory

        (folder / RELAY_PID).write_text(str(os.getpid()), encoding="ascii")
        run(listener)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
