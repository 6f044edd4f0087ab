"""The relay's main loop."""

import asyncio
import json
import os
import select
import selectors
import signal
import sys
from pathlib import Path

from lab.net.fabric.layout import VmNetwork
from lab.net.relay.io.relay import ReadFiles, Relay


class PreciseSelector(selectors.EpollSelector):
    """A selector with microsecond timeouts.

    epoll rounds timeouts up to milliseconds, which would turn a 0.5 ms delay into 1.5 ms.
    """

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is not None and timeout > 0:
            select.select([self.fileno()], [], [], timeout)
            timeout = 0
        return super().select(timeout)


def run(
    read_files: ReadFiles,
    vm_networks: list[VmNetwork],
    control: Path,
    ready_fd: int | None,
) -> None:
    """Forward traffic until SIGTERM or SIGINT. Raises OSError if an address cannot be bound.

    Without listeners, the relay runs in a netns switch and forwards diverted frames.
    """
    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(PreciseSelector())
    ) as runner:
        runner.run(_serve(read_files, vm_networks, control, ready_fd))


async def _serve(
    read_files: ReadFiles,
    vm_networks: list[VmNetwork],
    control: Path,
    ready_fd: int | None,
) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    topology, listeners = read_files()
    relay = Relay(topology, listeners, topology.name, vm_networks, read_files)
    await relay.open(control)
    try:
        _notify_ready(ready_fd, {"pid": os.getpid(), "doors": len(listeners or ())})
        await stop.wait()
    finally:
        await relay.close()


def _notify_ready(fd: int | None, details: dict[str, object]) -> None:
    line = f"ready {json.dumps(details)}\n".encode()
    if fd is None:
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
        return
    os.write(fd, line)
    os.close(fd)
