"""An agent that cuts its connection twice: at the last dirty pages, and during post-copy."""

import socket
import sys

from agent.__main__ import main
from agent.memory.page_runs import Pages
from agent.migration.io.source import Source
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import OpenPostcopy
from agent.migration.postcopy.io.page_server import PageServer

CUT_AT_PAGES = 256


class CutSource(Source):
    def open_postcopy(self, order: OpenPostcopy) -> None:
        super().open_postcopy(order)
        serving = self._attempts[order.attempt].postcopy
        if serving is not None:
            cut_twice(serving._server)


def cut_twice(server: PageServer) -> None:
    """Drop the next outgoing data and break the connection."""
    send, waits = server._send_batch, [is_late, is_much]

    def send_or_cut(
        sock: socket.socket,
        kind: wire.Kind,
        numbers: Pages,
        payload: wire.Content = wire.NO_PAYLOAD,
    ) -> None:
        if waits and waits[0](kind, server):
            del waits[0]
            sock.shutdown(socket.SHUT_RDWR)
        send(sock, kind, numbers, payload)

    server._send_batch = send_or_cut  # type: ignore[method-assign]


def is_late(kind: wire.Kind, _: PageServer) -> bool:
    return kind is wire.Kind.LATE


def is_much(kind: wire.Kind, server: PageServer) -> bool:
    return kind is wire.Kind.PAGES and server._sent >= CUT_AT_PAGES


if __name__ == "__main__":
    sys.exit(main(CutSource))
