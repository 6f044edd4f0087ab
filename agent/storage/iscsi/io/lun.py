"""The interfaces through which volumes use disks, implemented by multipath iSCSI and by tests."""

from collections.abc import Callable, Mapping
from typing import Protocol

from agent.storage.block_device import BlockDevice
from protocol.disks import DiskId, RegistrationKey


class Lun(BlockDevice, Protocol):
    """One disk across all its paths. Every I/O method may raise `DiskError`.

    Writes use only paths whose registration has been admitted. `Conflict` means that the key was
    preempted. After the node itself gives up the key, I/O fails at once with `PathLost`.
    """

    @property
    def disk(self) -> DiskId: ...
    @property
    def product(self) -> str: ...
    @property
    def paths(self) -> int: ...
    @property
    def paths_up(self) -> int:
        """The number of paths that carry commands, registered or not."""

    @property
    def key(self) -> RegistrationKey:
        """The key, once it is registered on every path that is up; `NO_KEY` until then."""

    @property
    def registrations(self) -> int:
        """The number of registrations made by this incarnation. It never decreases."""

    @property
    def is_usable(self) -> bool:
        """Whether guest I/O is possible: a path is up, registered and admitted."""

    @property
    def reason(self) -> str:
        """The current problem with the disk; empty if there is none."""

    def use(self, key: RegistrationKey) -> None:
        """Register `key` on every path, including paths that come up later."""

    def stop_using(self) -> None:
        """Give up the key. In-flight I/O fails at once with `PathLost`."""

    def admit(self, registrations: int) -> None: ...

    async def keys(self) -> tuple[RegistrationKey, ...]: ...
    async def holder(self) -> RegistrationKey | None: ...
    async def reserve(self) -> None:
        """Reserve the disk with the current key, as Write Exclusive, Registrants Only."""

    async def preempt(self, key: RegistrationKey, abort: bool) -> None:
        """Remove `key`. A key that is not registered is not an error.

        With `abort`, return only after all earlier commands of its nexuses have ended.
        """

    async def clear(self) -> None:
        """Remove all keys and the reservation."""


class Luns(Protocol):
    """All disks that the node sees."""

    @property
    def luns(self) -> Mapping[DiskId, Lun]: ...

    @property
    def down_reason(self) -> str:
        """Why paths are down; empty if all are up."""

    def watch(
        self,
        on_change: Callable[[], None],
        on_conflict: Callable[[DiskId, RegistrationKey, str], None],
    ) -> None:
        """Set the callbacks.

        `on_change` is called when any disk's state changes, and `on_conflict` when the target
        rejects a key in any command.
        """

    async def start(self) -> None:
        """Connect, and keep reconnecting in the background.

        Do not wait for a target that is down.
        """

    async def close(self) -> None: ...
