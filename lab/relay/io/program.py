"""The relay's main loop."""

import asyncio
import json
import os
import select
import selectors
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from lab.relay.io.relay import Relay
from lab.relay.plan import Door, VmNetwork

if TYPE_CHECKING:
    from lab.topology.topology import Topology


class FineSelector(selectors.EpollSelector):
    """A selector with microsecond timeouts.

    epoll rounds timeouts up to milliseconds, which would turn a 0.5 ms delay into 1.5 ms.
    """

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is not None and timeout > 0:
            select.select([self.fileno()], [], [], timeout)
            timeout = 0
        return super().select(timeout)


def run(
    topology: "Topology",
    doors: list[Door] | None,
    vm_networks: list[VmNetwork],
    control: Path,
    ready_fd: int | None,
) -> None:
    """Forward traffic until SIGTERM or SIGINT. Raises OSError if an address cannot be bound.

    If `listeners` is None, the relay runs in a netns switch and forwards diverted frames.
    """
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(FineSelector())) as runner:
        runner.run(_live(topology, doors, vm_networks, control, ready_fd))


async def _live(
    topology: "Topology",
    doors: list[Door] | None,
    vm_networks: list[VmNetwork],
    control: Path,
    ready_fd: int | None,
) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    relay = Relay(topology, doors, topology.name, vm_networks)
    await relay.open(control)
    try:
        _ready(ready_fd, {"pid": os.getpid(), "doors": len(doors or ())})
        await stop.wait()
    finally:
        await relay.close()


def _ready(fd: int | None, words: dict[str, object]) -> None:
    line = f"ready {json.dumps(words)}\n".encode()
    if fd is None:
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
        return
    os.write(fd, line)
    os.close(fd)
