"""Opens the parents of disks together, where following their headers would take one at a time."""

import contextlib
from collections.abc import Iterable

from agent.storage.errors import VolumeError
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.io.files import FileStore
from agent.storage.vhd.io.layer import Layer, open_layer
from agent.storage.vhd.locators import same_file
from protocol.errors import NotReady
from protocol.vm_files import VhdPath


class OpenParents:
    """Read-only files for `open_chain`, which takes those that the headers name.

    Nothing may change them meanwhile. Call `close` for the rest, even if `open` has failed.
    """

    def __init__(self) -> None:
        self._layers: list[Layer] = []
        self._is_closed = False

    async def open(self, store: FileStore, expected: Iterable[VhdPath]) -> None:
        async def open_one(where: VhdPath) -> None:
            # If the file is needed after all, `open_chain` meets the error and explains it.
            with contextlib.suppress(VolumeError, NotReady):
                self._layers.append(await open_layer(store, where))
            if self._is_closed:  # by a caller on another loop, which could not wait for this
                await self.close()

        await complete_all(open_one(where) for where in expected)

    def take(self, where: VhdPath) -> Layer | None:
        for layer in self._layers:
            if same_file(layer.where, where):
                self._layers.remove(layer)
                return layer
        return None

    async def close(self) -> None:
        self._is_closed = True
        while self._layers:
            await self._layers.pop().file.close()
