"""Labs that end with the process that started them, or after it.

A keeper writes down which labs it starts, in a file that it has locked. The kernel unlocks the file
when the keeper dies, however that happens: then the next one ends what it has left.
"""

import contextlib
import secrets
from collections.abc import Iterator
from pathlib import Path

from cli.io.runner import run
from lab.deploy.supervisor import stop_lab
from lab.errors import LabError
from lab.fabric.registry import FABRICS
from lab.home import Home, locked, read_record
from lab.process.interrupts import uninterrupted


class Keeper:
    """Whose labs are those with a line in the file `path`."""

    def __init__(self, home: Home, path: Path) -> None:
        self._home, self._path = home, path

    def keep(self, lab: str) -> None:
        """To be called before that lab is started."""
        with self._path.open("a", encoding="utf-8") as file:
            file.write(f"{lab}\n")

    async def end(self) -> None:
        """End each lab that is still there; nothing is left of any."""
        for lab in self._path.read_text(encoding="utf-8").split():
            with contextlib.suppress(LabError):  # what cannot be ended keeps no other one alive
                folder = self._home.folder(lab)
                if record := read_record(folder):
                    await stop_lab(record)
                elif folder.exists():  # who started it was killed when there were only networks
                    for fabric in FABRICS.values():
                        fabric().give_back(self._home, lab)
                    self._home.forget(lab)
            with self._home.guarded():
                self._home.start_lock(lab).unlink(missing_ok=True)
        self._path.unlink()


@contextlib.contextmanager
def keeping(home: Home) -> Iterator[Keeper]:
    """A keeper, whose labs end with the context. First it ends those of keepers that have died."""
    folder = _files(home)
    for ours in (home.root, folder):
        home.private(ours)
    run(clear(home))
    path = folder / secrets.token_hex(8)
    with contextlib.ExitStack() as stack:
        with home.guarded():  # else `clear` could find the file before it is locked
            stack.enter_context(locked(path))
        keeper = Keeper(home, path)
        try:
            yield keeper
        finally:
            with uninterrupted():
                run(keeper.end())


async def clear(home: Home) -> None:
    """End the labs of keepers that have died."""
    for path in _files(home).glob("*"):
        with contextlib.ExitStack() as stack:
            with home.guarded():
                is_free = stack.enter_context(locked(path, wait=False))
            if is_free:
                await Keeper(home, path).end()


def _files(home: Home) -> Path:
    return home.root / "kept"
