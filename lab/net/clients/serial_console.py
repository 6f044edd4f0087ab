"""A terminal's connection to the serial console of a Linux VM, wherever that runs."""

import asyncio
import contextlib
from collections.abc import Callable
from pathlib import Path

from agent.network.io.switch_link import connect_console
from agent.vm.qemu.console_tail import printable_lines
from lab.common.errors import LabError
from lab.net.fabric.switch_config import socket_path
from lab.net.vmswitch.io.links import read_messages
from protocol.errors import ProtocolError
from protocol.vm_switch import PAYLOAD_BYTES_MAX, Attach, Data, Watch, encode

RETRY_S = 0.2
REPLY_TIMEOUT_S = 5.0
TYPED_AHEAD_BYTES_MAX = 1 << 20


class SerialConsole:
    """The console of the VM at `address` in the lab whose folder is `folder`."""

    def __init__(self, folder: Path, address: str) -> None:
        self._path, self._address = socket_path(folder), address
        self._writer: asyncio.StreamWriter | None = None
        self._typed = bytearray()

    async def follow(
        self, on_output: Callable[[bytes], None], on_node: Callable[[str], None]
    ) -> None:
        """Report the recent output and all that follows, until cancelled.

        `on_node` gets the node on which the guest runs, or "" while it runs nowhere.
        """
        while True:
            await self._follow_link(on_output, on_node)
            on_node("")
            await asyncio.sleep(RETRY_S)

    async def _follow_link(
        self, on_output: Callable[[bytes], None], on_node: Callable[[str], None]
    ) -> None:
        try:
            reader, writer = await asyncio.open_unix_connection(sock=connect_console(self._path))
        except OSError:  # the switch starts with the lab's first Linux guest
            return
        writer.write(encode(Watch(self._address)))
        self._writer = writer
        try:
            async with contextlib.aclosing(read_messages(reader)) as messages:
                while True:
                    try:
                        message = await anext(messages)
                    except (StopAsyncIteration, OSError, ProtocolError):
                        return
                    if isinstance(message, Data):
                        on_output(message.payload)
                    else:
                        on_node(message.node if isinstance(message, Attach) else "")
                        self.send(b"")
        finally:
            self._writer = None
            writer.close()

    def send(self, data: bytes) -> None:
        """Type `data`. While the guest is paused, it waits at the switch."""
        self._typed += data
        if self._writer is None or self._writer.is_closing():
            del self._typed[TYPED_AHEAD_BYTES_MAX:]
            return
        for at in range(0, len(self._typed), PAYLOAD_BYTES_MAX):
            self._writer.write(encode(Data(bytes(self._typed[at : at + PAYLOAD_BYTES_MAX]))))
        self._typed.clear()


async def recent_lines(folder: Path, address: str) -> list[str]:
    """Return the end of a guest's output since its boot, as printable text. Raises LabError."""
    output: asyncio.Queue[bytes] = asyncio.Queue()
    console = SerialConsole(folder, address)
    following = asyncio.create_task(console.follow(output.put_nowait, lambda _node: None))
    try:
        return printable_lines(await asyncio.wait_for(output.get(), REPLY_TIMEOUT_S))
    except TimeoutError:
        raise LabError("the VM switch does not run, or does not answer") from None
    finally:
        following.cancel()
