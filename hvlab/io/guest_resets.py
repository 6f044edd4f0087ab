"""Has the lab prepare its Linux guests for a checkpoint, and for the test that starts from it."""

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from hvlab._shared import Command, Site, in_thread
from hvlab.errors import is_expected

__tracebackhide__ = is_expected

Row = Mapping[str, Any]


def linux_rows(vms: Iterable[Row]) -> list[Row]:
    """Return what the lab needs to know of the Linux VMs among the API's rows."""
    keys = ("name", "state", "folder", "seed")
    return [{key: vm[key] for key in keys} for vm in vms if vm["guest"] == "linux"]


class GuestResets:
    """The steps of `lab/faults/guest_resets.py`. They do nothing if there is no `observer`."""

    def __init__(self, observer: Command | None, vms: list[Row]) -> None:
        self._observer = observer
        self._vms = json.dumps(vms)

    async def prepare(self) -> Row:
        """Return the guests' clocks."""
        return await self._ask("prepare", self._vms)

    async def before_restore(self) -> None:
        await self._ask("before-restore", self._vms)

    async def after_restore(self, clocks: Row, *, has_real_time: bool) -> None:
        time = "real-time" if has_real_time else "checkpoint-time"
        await self._ask("after-restore", self._vms, json.dumps(clocks), time)

    async def _ask(self, *words: str) -> Row:
        if (observer := self._observer) is None:
            return {}
        reply: Row = await in_thread(lambda: observer.ask(*words))
        return reply


@contextlib.contextmanager
def guest_resets(site: Site, vms: Iterable[Row]) -> Iterator[GuestResets]:
    rows = linux_rows(vms)
    observer = site.observer() if rows else None
    try:
        yield GuestResets(observer, rows)
    finally:
        if observer is not None:
            observer.kill()
