"""Tracks whether the store or the coordinator's disk is full, and tells operators.

The two are separate. SQLite's preallocated log accepts writes for a while on a full disk, and etcd
has a quota of its own. In a lab, the nodes and the SAN share the coordinator's disk.
"""

from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.requests import Declined, Unknown
from coordinator.store.interface import Indefinite, Result
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents
from protocol.error_codes import ErrorCode

STORE, DISK = "store", "disk"

FULL_BELOW_BYTES = 256 * 1024
RECOVERED_BYTES = 1024 * 1024
"""A full disk counts as full until it has this much space, so that the events do not flap."""


def store_full_refusal(reason: str) -> Declined:
    return Declined(ErrorCode.STORE_FULL, f"Nothing was changed, because {reason}.")


class SpaceMonitor(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._unlogged: list[LogEntry] = []

    @property
    def refusal(self) -> Declined | None:
        """The response to new requests while the store is full."""
        reason = self._context.state.out_of_space.get(STORE)
        return None if reason is None else store_full_refusal(reason)

    def on_result(self, result: Result) -> None:
        """Handle a result of the writer's transaction, which it retries until there is space."""
        if not isinstance(result, Indefinite):
            self.on_store_writable()
        elif result.is_full:
            self.on_store_full(result.reason)

    def on_store_full(self, reason: str) -> None:
        if self._set_full(STORE, reason):
            message = f"The request is queued and may take effect later, because {reason}."
            for request in self._context.writer.requests:
                self._context.answer(request, Unknown(message))

    def on_store_writable(self) -> None:
        self._clear(STORE, "The store")

    def on_disk_measured(self, folder: str, free_bytes: int) -> None:
        if free_bytes < FULL_BELOW_BYTES:
            self._set_full(DISK, f"the disk that holds {folder} is full: free space on it")
        elif free_bytes >= RECOVERED_BYTES:
            self._clear(DISK, f"The disk that holds {folder}")

    def tick(self) -> None:
        """Queue the events, which wait here while the store is full or there is no leader."""
        if self._unlogged and self.refusal is None:
            self._context.writer.put(LogEvents(tuple(self._unlogged)))
            self._unlogged.clear()

    def _set_full(self, what: str, reason: str) -> bool:
        """Record that something is full, and return whether that is new."""
        state = self._context.state
        if what in state.out_of_space:
            return False
        state.out_of_space[what] = reason
        self._unlogged.append(entries.out_of_space(reason, state.steady))
        return True

    def _clear(self, what: str, subject: str) -> None:
        if self._context.state.out_of_space.pop(what, None) is not None:
            self._unlogged.append(entries.space_available(subject))
