"""Create, enter and list network namespaces.

A namespace is a property of a thread and is inherited by what the thread starts. Work in another
namespace therefore runs in a short-lived thread that never has to switch back.
"""

import contextlib
import ctypes
import fcntl
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator, Set
from pathlib import Path
from typing import TypeVar

from protocol.io.private_network import CAP_NET_ADMIN, CAP_SYS_ADMIN, CLONE_NEWNET

Result = TypeVar("Result")

FOLDER = Path("/run/netns")
"""The machine-wide folder of named namespaces."""

KILL_POLL_INTERVAL_S = 0.01
REQUIRED_CAPABILITIES = {"CAP_NET_ADMIN": CAP_NET_ADMIN, "CAP_SYS_ADMIN": CAP_SYS_ADMIN}
"""The capabilities that this fabric needs, with their bit numbers."""


def run_in_namespace(namespace: str, work: Callable[[], Result]) -> Result:
    """Run `work` in the named namespace ("" for the current one) and return its result."""

    def enter_and_work() -> Result:
        enter(namespace)
        return work()

    return run_in_thread(enter_and_work)


def enter(namespace: str) -> None:
    """Move the calling thread into the namespace permanently."""
    if namespace:
        from pyroute2 import netns

        netns.setns(namespace, flags=0, fork=False)


def enter_descriptor(namespace: int) -> None:
    """Move the calling thread into the namespace whose file is open as `namespace`."""
    _check_result(ctypes.CDLL(None, use_errno=True).setns(namespace, CLONE_NEWNET))


def enter_new_namespace() -> None:
    """Move the calling thread into a namespace without a name, which ends with the thread."""
    _check_result(ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET))


def _check_result(result: int) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def create_namespace(namespace: str, work: Callable[[], Result]) -> Result:
    """Create a namespace and run `work` in it. Raises OSError if the name is taken."""

    def create_and_work() -> Result:
        from pyroute2 import netns

        enter_new_namespace()
        netns.attach(namespace, "thread-self")
        return work()

    return run_in_thread(create_and_work)


def remove_namespace(namespace: str) -> None:
    """Remove a namespace's name. The namespace itself lasts until its last process exits."""
    from pyroute2 import netns

    netns.remove(namespace)


def list_namespaces() -> frozenset[str]:
    """Return the names of all named namespaces on this machine."""
    return frozenset(path.name for path in FOLDER.iterdir()) if FOLDER.is_dir() else frozenset()


def identity(namespace: str) -> tuple[int, int]:
    """Return the (device, inode) pair that identifies a namespace regardless of its name."""
    info = (FOLDER / namespace).stat()
    return info.st_dev, info.st_ino


def processes_in(namespaces: frozenset[tuple[int, int]]) -> Iterator[int]:
    """Yield the pids of the processes in these namespaces."""
    for path in Path("/proc").glob("[0-9]*/ns/net"):
        with contextlib.suppress(OSError):  # it has just exited, or access is denied
            info = path.stat()
            if (info.st_dev, info.st_ino) in namespaces:
                yield int(path.parts[2])


@contextlib.contextmanager
def emptied_afterwards(pid: int) -> Iterator[None]:
    """When the block ends, kill all others in the network namespace that `pid` has now."""
    # While the file is open, no other namespace can get its number.
    with Path(f"/proc/{pid}/ns/net").open("rb") as file:
        info = os.fstat(file.fileno())
        namespace = frozenset([(info.st_dev, info.st_ino)])
        try:
            yield
        finally:
            kill_all_in(namespace, spared={os.getpid(), pid})


def kill_all_in(namespaces: frozenset[tuple[int, int]], spared: Set[int] = frozenset()) -> None:
    """The caller must keep the namespaces open, or others may get their numbers."""
    while left := set(processes_in(namespaces)) - spared:
        for pid in left:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(KILL_POLL_INTERVAL_S)


def namespace_of(pid: int) -> tuple[int, int]:
    info = Path(f"/proc/{pid}/ns/net").stat()
    return info.st_dev, info.st_ino


@contextlib.contextmanager
def namespaces_with_interface(name: str) -> Iterator[frozenset[tuple[int, int]]]:
    """Yield the namespaces with this interface, apart from the caller's, and keep them open."""
    marked = set()
    with contextlib.ExitStack() as held:
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError), contextlib.ExitStack() as opened:
                info = os.fstat(opened.enter_context((folder / "ns/net").open("rb")).fileno())
                namespace = (info.st_dev, info.st_ino)
                has_interface = f"{name}:".encode() in (folder / "net/dev").read_bytes()
                # The process may have changed its namespace between those two steps.
                if has_interface and namespace_of(int(folder.name)) == namespace:
                    marked.add(namespace)
                    held.enter_context(opened.pop_all())
        yield frozenset(marked - {namespace_of(os.getpid())})


def missing_capabilities() -> list[str]:
    """Return the required capabilities that this process lacks."""
    return missing_from_status(Path("/proc/self/status").read_text(encoding="ascii"))


def missing_from_status(status: str) -> list[str]:
    """Return the required capabilities that are absent from a /proc/PID/status text."""
    held = next(line for line in status.splitlines() if line.startswith("CapEff:"))
    effective = int(held.split()[1], 16)
    return [name for name, bit in REQUIRED_CAPABILITIES.items() if not effective >> bit & 1]


@contextlib.contextmanager
def machine_lock() -> Iterator[None]:
    """Hold a machine-wide lock that serialises the creation of netns labs across all homes."""
    FOLDER.mkdir(mode=0o755, exist_ok=True)
    folder = os.open(FOLDER, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        yield
    finally:
        os.close(folder)


def run_in_thread(work: Callable[[], Result]) -> Result:
    """Run `work` in a new thread, which has no event loop, and return its result."""
    done: list[Result] = []
    failed: list[BaseException] = []

    def run() -> None:
        try:
            done.append(work())
        except BaseException as exc:
            failed.append(exc)

    thread = threading.Thread(target=run, name="hvlab-netns")
    thread.start()
    try:
        thread.join()
    finally:  # wait even after Ctrl-C, so that clean-up finds everything that was created
        thread.join()
    if failed:
        raise failed[0]
    return done[0]
