"""`python -m lab.containers.relay_service FOLDER` runs the `link_relay` once a container needs it.

Most labs have no delay, so until then it only listens, and loads nothing.
"""

import select
import socket
import sys
from pathlib import Path

from lab.net.compose import DETOUR_SOCKET, RELAY_LOAD_SOCKET
from protocol.io.unix_path import short_path


def main(folder: Path) -> None:
    for name in (DETOUR_SOCKET, RELAY_LOAD_SOCKET):
        (folder / name).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        with short_path(folder / DETOUR_SOCKET) as path:
            listener.bind(path)
        listener.listen()
        select.select([listener], [], [])
        from lab.containers.link_relay import run  # deferred: it takes most of the memory

        run(listener, folder / RELAY_LOAD_SOCKET)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
