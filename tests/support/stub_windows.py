"""A folder like WSL's /mnt/c, whose programs are stubs that only note that they ran."""

import shlex


class StubWindows:
    def __init__(self, folder):
        self.system32 = folder / "mnt/c/Windows/System32"
        self._runs = folder / "runs"
        for name in ("sc.exe", "clip.exe", "HOSTNAME.EXE", "Cmd.exe", "PowerShell.EXE"):
            self.add_stub(self.system32 / name)

    def add_stub(self, path):
        self.add_file(path, f'#!/bin/sh\necho "${{0##*/}}" >>{shlex.quote(str(self._runs))}\n')

    def add_file(self, path, text, mode=0o755):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)

    def take_runs(self):
        """Return the names of the stubs that ran since the last call."""
        self._runs.touch()
        names = self._runs.read_text().split()
        self._runs.unlink()
        return names
