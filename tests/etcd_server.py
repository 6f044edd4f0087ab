"""An etcd cluster for tests: real processes on free ports, killed when the context exits."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

import uvloop

from lab.deploy.etcd import Member, allocate_members, argv, until_healthy
from tests.support.needs import skip_without

START_TIMEOUT_S = 30.0


class Etcd:
    """The running members, indexed from 0."""

    def __init__(self, folder: Path, count: int) -> None:
        self.folder = folder
        self.members = allocate_members(count, "127.93.4.1")
        self.processes: list[subprocess.Popen[bytes]] = []

    @property
    def urls(self) -> tuple[str, ...]:
        return tuple(member.url for member in self.members)

    def start(self) -> None:
        for member in self.members:
            self.processes.append(self._spawn(member))
        for url in self.urls:
            uvloop.run(until_healthy(url, START_TIMEOUT_S))

    def _spawn(self, member: Member) -> "subprocess.Popen[bytes]":
        command = argv(member, self.members, self.folder / member.name, "test")
        with (self.folder / f"{member.name}.log").open("ab") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()


@contextlib.contextmanager
def running_etcd(folder: Path, count: int = 1) -> Iterator[Etcd]:
    skip_without("etcd", "etcd-server")
    etcd = Etcd(folder, count)
    try:
        etcd.start()
        yield etcd
    finally:
        etcd.stop()
