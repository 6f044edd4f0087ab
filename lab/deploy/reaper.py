"""Stop labs when the process that started them exits or dies.

A reaper lists its labs in a file that it holds locked. The kernel releases the lock when the
process dies, and the next reaper then stops the orphaned labs. A lab that existed before its
owner started it is listed as NAME:keep, and keeps its folder.
"""

import contextlib
import secrets
import sys
from collections.abc import Iterator
from pathlib import Path

from cli.io.runner import run
from lab.common.errors import LabError
from lab.deploy.fabrics import FABRICS
from lab.deploy.supervisor import save_running_vms, stop_lab
from lab.process.home import Home, LabRecord, find_record, locked
from lab.process.interrupts import uninterrupted

KEEP = ":keep"


class Reaper:
    """The owner of the labs listed in the file `path`."""

    def __init__(self, home: Home, path: Path) -> None:
        self._home, self._path = home, path

    def register(self, lab: str, *, keep: bool = False) -> None:
        """Register a lab before starting it. With `keep`, it will be stopped but not removed."""
        with self._home.lock(), self._path.open("a", encoding="utf-8") as file:
            file.write(f"{lab}{KEEP if keep else ''}\n")

    async def stop_all(self) -> None:
        """Stop every registered lab that still exists, and remove it unless it is to be kept."""
        for entry in self._path.read_text(encoding="utf-8").split():
            lab, keep = entry.removesuffix(KEEP), entry.endswith(KEEP)
            with contextlib.suppress(LabError):  # one failure must not spare the other labs
                folder = self._home.folder(lab)
                if record := find_record(folder):
                    if keep:
                        await _save_what_can_be(record)
                    await stop_lab(record, keep=keep)
                elif folder.exists() and not keep:  # the launcher died after creating the networks
                    for fabric in FABRICS.values():
                        fabric().release(self._home, lab)
                    self._home.remove(lab)
            with self._home.lock():
                self._home.start_lock(lab).unlink(missing_ok=True)
        self._path.unlink()


async def _save_what_can_be(record: LabRecord) -> None:
    """The lab's owner has ended, so nobody is left to act on a refusal."""
    try:
        losses = await save_running_vms(record, lambda _message: None, may_refuse=False)
    except LabError as error:
        losses = [f"its running VMs could not be saved, and lose their memory: {error}"]
    for loss in losses:
        print(f"{record.name}: {loss}", file=sys.stderr)


@contextlib.contextmanager
def reaping(home: Home) -> Iterator[Reaper]:
    """Yield a reaper that stops its labs on exit. Orphaned labs are stopped first."""
    folder = _registry_dir(home)
    for ours in (home.root, folder):
        home.make_private_dir(ours)
    run(reap_orphans(home))
    path = folder / secrets.token_hex(8)
    with contextlib.ExitStack() as stack:
        with home.lock():  # or `reap_orphans` could find the file before it is locked
            stack.enter_context(locked(path))
        reaper = Reaper(home, path)
        try:
            yield reaper
        finally:
            with uninterrupted():
                run(reaper.stop_all())


async def reap_orphans(home: Home) -> None:
    """Stop the labs of reapers that have died."""
    for path in _registry_dir(home).glob("*"):
        with contextlib.ExitStack() as stack:
            with home.lock():
                is_free = stack.enter_context(locked(path, wait=False))
            if is_free:
                await Reaper(home, path).stop_all()


def temporary_labs(home: Home) -> set[str]:
    """Return the labs that are deleted anyway when their owner ends, such as those of tests."""
    entries = set[str]()
    with home.lock():
        for path in _registry_dir(home).glob("*"):
            with contextlib.suppress(FileNotFoundError):  # its reaper has just ended
                entries.update(path.read_text(encoding="utf-8").split())
    return {entry for entry in entries if not entry.endswith(KEEP)}


def disown(home: Home, lab: str) -> None:
    """Take a lab off every reaper's list, because it has a new owner or is to be kept."""
    if not _registry_dir(home).is_dir():
        return
    with home.lock():
        for path in _registry_dir(home).glob("*"):
            # In place, because the reaper's lock is on this file. It may be deleted meanwhile.
            with contextlib.suppress(FileNotFoundError), path.open("r+", encoding="utf-8") as file:
                entries = file.read().split()
                file.seek(0)
                file.writelines(
                    f"{entry}\n" for entry in entries if entry.removesuffix(KEEP) != lab
                )
                file.truncate()


def _registry_dir(home: Home) -> Path:
    return home.root / "kept"
