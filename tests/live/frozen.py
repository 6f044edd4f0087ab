"""Compare a frozen guest's state before and after it is resumed."""

import os
import signal
from pathlib import Path
from typing import Self

import numpy as np

from agent.guests import PAGE_WORDS, Pages
from agent.vm.io.control_block import WorkerState
from lab.common.polling import until
from lab.deploy.cluster import Cluster
from lab.deploy.worker_probe import WorkerProbe, workers
from lab.process.procfs import is_running, send_signal


class Frozen:
    """A VM's worker on one node, with its memory and node disk. Call `close` after use."""

    def __init__(self, node: str, vm: str) -> None:
        self._node, self._vm = node, vm
        self._memory_fd = -1
        self._worker: WorkerProbe | None = None
        self.steps_made = self.pages_changed = -1
        self.files_changed: list[str] = ["not looked at again"]
        self.outlets: list[str] = []
        """What the worker has open through which a byte could reach a disk or a client.
        Its log is where it would complain.
        """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._worker is not None:
            self._worker.close()
        if self._memory_fd >= 0:
            os.close(self._memory_fd)

    async def look(self, cluster: Cluster) -> None:
        """Take the snapshot before the guest is resumed."""
        for probe in workers(cluster.lab, self._vm):
            if probe.node == self._node:
                self._worker = probe
            else:
                probe.close()
        assert self._worker is not None, f"{self._vm} has no copy on {self._node}"
        log = str(cluster.lab.log_path(self._node))
        self._open(Path(f"/proc/{self._worker.process.pid}/fd"), log)
        self._folder = cluster.lab.state_dir / "nodes" / self._node / "vms"
        self._steps, self._memory = self._worker.steps, self._content()
        self._disk = self._files()

    def _open(self, folder: Path, log: str) -> None:
        for entry in folder.iterdir():
            target = str(entry.readlink())
            if target.startswith(f"/memfd:vm-{self._vm}") and self._memory_fd < 0:
                self._memory_fd = os.open(entry, os.O_RDONLY | os.O_CLOEXEC)
            elif not target.startswith(("/memfd:", "pipe:", "anon_inode:", "/dev/null", log)):
                self.outlets.append(target)

    async def wake(self, cluster: Cluster) -> None:
        """Resume only the worker; its agent stays frozen and cannot pause or kill it."""
        await self.look(cluster)
        worker = self._worker
        assert worker is not None

        async def stands() -> bool | None:
            return worker.control.reply.state is WorkerState.PAUSED or None

        send_signal(worker.process, signal.SIGCONT)
        await until("the guest did not stand still", stands)
        await self.look_again(cluster)
        assert is_running(worker.process), "nobody has ended it"

    async def look_again(self, _: Cluster) -> None:
        """Take the second sample, once the worker has had time to act.

        A dead worker's memory stays readable, except for pages that its agent has released.
        """
        assert self._worker is not None
        self.steps_made = self._worker.steps - self._steps
        now = self._content()
        changed = (self._memory != now).any(axis=1) & now.any(axis=1)
        self.pages_changed = max(self.pages_changed, int(changed.sum()))
        self.files_changed = [
            name for name, content in self._files().items() if self._disk.get(name) != content
        ]

    def _content(self) -> Pages:
        content = os.pread(self._memory_fd, os.fstat(self._memory_fd).st_size, 0)
        return np.frombuffer(content, np.uint64).reshape(-1, PAGE_WORDS)

    def _files(self) -> dict[str, tuple[int, bytes]]:
        """Return the VM files on the node's disk with their modification times."""
        return {
            path.name: (path.stat().st_mtime_ns, path.read_bytes())
            for path in self._folder.glob("*")
        }
