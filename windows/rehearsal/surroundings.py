"""What a script finds around the cluster: stubs, a copy of the user's files, and no network."""

import contextlib
import os
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from lab.common.errors import LabError
from lab.deploy.pwsh.cache import cache_folder
from lab.process.home import Home
from protocol.io.private_network import CLONE_NEWNET, REMEDY, enter_namespaces
from windows.rehearsal import mounts, user_files
from windows.rehearsal.labs import HOMES
from windows.rehearsal.stubs import Stub, Stubs
from windows.rehearsal.subject import Subject, outside_commands

OFFLINE_VARIABLE = "HVLAB_OFFLINE"
OFFLINE_NOTE = (
    "Offline: PowerShell's mail and web requests are recorded instead of being sent, and the labs "
    "have no network."
)


class CannotRunOffline(LabError):
    """This machine cannot keep a script away from the network and from the user's files."""

    def __init__(self, cause: str) -> None:
        super().__init__(
            "a rehearsal keeps the script from your files and from the network, but this machine "
            f"does not allow that ({cause}): it needs Linux 5.13 or later, and you must {REMEDY}. "
            "A container needs the options of compose/run.yaml"
        )


def check_isolation(home: Home, *, is_offline: bool) -> None:
    """Raise CannotRunOffline if `isolated` would fail. It is tried in a child, because it is final.

    The fork also ends the threads that NumPy's OpenBLAS has started.
    """
    for folder in (home.root, *_own_folders(home)):
        home.make_private_dir(folder)
    reader, writer = os.pipe()
    with _mount_point() as memory:
        if (child := os.fork()) == 0:
            try:
                _isolate(home, memory, (), is_offline=is_offline)
            except OSError as error:
                os.write(writer, str(error.strerror or error).encode(errors="replace"))
            finally:
                os._exit(0)
        os.close(writer)
        with os.fdopen(reader, encoding="utf-8") as pipe:
            cause = pipe.read()
        os.waitpid(child, 0)
    if cause:
        raise CannotRunOffline(cause)


@contextlib.contextmanager
def isolated(
    home: Home, scripts: Sequence[str], *, is_offline: bool
) -> Iterator[user_files.UserFiles]:
    """Cut off this process, from which every lab, WinRM endpoint and script inherits.

    Enter it before any thread or fork server starts. The process gets neither its network nor its
    files back.
    """
    check_isolation(home, is_offline=is_offline)
    with _mount_point() as memory:
        yield _isolate(home, memory, scripts, is_offline=is_offline)


@contextlib.contextmanager
def _mount_point() -> Iterator[Path]:
    """Yield an empty folder. It is removed even if its parent has become read-only meanwhile."""
    folder = Path(tempfile.mkdtemp(prefix="hvlab-"))
    parent = os.open(folder.parent, os.O_PATH)
    try:
        yield folder
    finally:
        with contextlib.suppress(OSError):  # nothing is mounted
            mounts.detach(folder)
        with contextlib.suppress(OSError):
            os.rmdir(folder.name, dir_fd=parent)
        os.close(parent)


def _isolate(
    home: Home, memory: Path, scripts: Sequence[str], *, is_offline: bool
) -> user_files.UserFiles:
    files = user_files.protect(
        own=_own_folders(home),
        shared=[cache_folder(os.environ)],
        memory=memory,
        usual_folders=[Path(script).parent for script in scripts],
    )
    if is_offline:
        enter_namespaces(CLONE_NEWNET)
        os.environ[OFFLINE_VARIABLE] = "1"
    return files


def _own_folders(home: Home) -> list[Path]:
    """Return the folders of the labs, and of the logs of their failed starts."""
    return [home.root / HOMES, home.root / "failed"]


@contextlib.contextmanager
def installed(stubs: Stubs) -> Iterator[None]:
    """Have every PowerShell that descends from this process load the stubs."""
    with contextlib.ExitStack() as stack:
        if stubs.files:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="hvlab-stubs-"))
            stack.enter_context(_environment(stubs.install(Path(folder))))
        yield


@contextlib.contextmanager
def _environment(variables: dict[str, str]) -> Iterator[None]:
    previous = {name: os.environ[name] for name in variables if name in os.environ}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            del os.environ[name]
        os.environ.update(previous)


def describe_outside_commands(subject: Subject, stubs: Stubs) -> list[str]:
    """Name each command that may reach outside the lab and has no stub, with its first line."""
    return [
        f"{name} (line {line})" if file is subject else f"{name} ({Path(file.path).name}:{line})"
        for file in (subject, *subject.loaded)
        for name, line in outside_commands(file).items()
        if not stubs.has(Stub("command", name))
    ]
