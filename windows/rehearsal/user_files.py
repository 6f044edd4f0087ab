"""Keeps a rehearsal from changing the user's files, and gives each run a private copy of them.

The rehearsal's process makes every mount read-only, for itself and for all that it starts. A script
then gets another root folder, in which an overlay covers each folder of the machine.
"""

import contextlib
import os
import shutil
import stat
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from windows.rehearsal import mounts
from windows.rehearsal.run import FileChange

T = TypeVar("T")

ROOT_VARIABLE = "HVLAB_PRIVATE_ROOT"
"""Where the lab's programs find the script's root folder, for its exports and imports."""

KERNEL_FOLDERS = (Path("/proc"), Path("/sys"), Path("/dev"))
SHARED_MEMORY = Path("/dev/shm")
READ_BYTES_MAX = 2**20
TEXT_CHARS_MAX = 4096
CACHE_NAMES = frozenset({".cache", ".local", ".ansible", ".dotnet", "__pycache__"})
"""PowerShell, Python and Ansible write to such folders for themselves, so no report lists them."""


@dataclass(frozen=True, slots=True)
class Cover:
    """A file or folder of a private copy. Without a `lower` folder, it is only shown read-only."""

    path: Path
    lower: Path | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class PrivateCopy:
    """The machine's files as one run sees them."""

    root: Path
    uppers: Mapping[Path, Path]
    """By the folder that each covers. They hold the changes."""

    def call(self, start: Callable[[], T]) -> T:
        """Call a function so that it, and the programs that it starts, see only this copy."""

        def in_copy() -> T:
            mounts.change_root_of_thread(self.root)
            return start()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(in_copy).result()

    def changes(self) -> list[FileChange]:
        changes = []
        for folder, upper in self.uppers.items():
            for file in upper.rglob("*"):
                original = folder / file.relative_to(upper)
                if not CACHE_NAMES.intersection(original.parts):
                    with contextlib.suppress(OSError):  # a job of the script may be deleting it
                        changes += _change_of(file, original)
        return sorted(changes, key=lambda change: change.path)


@dataclass(frozen=True, slots=True, kw_only=True)
class UserFiles:
    """What all private copies are made from."""

    covers: Sequence[Cover]
    """Parents come first."""

    shared: Sequence[Path]
    """What the runs have in common with the labs' programs, such as hvlab's cache."""

    usual_folders: Sequence[Path]
    """Where scripts are likely to write."""

    scratch: Path
    """A folder in memory that no script sees."""

    base: PrivateCopy | None = None
    """A copy that has ended, with whose changes each new one begins."""

    @contextlib.contextmanager
    def private_copy(self, home: Path | None = None) -> Iterator[PrivateCopy]:
        """Yield a new copy. A lab's `home` is shared with it, and stores its changes."""
        root = Path(tempfile.mkdtemp(dir=self.scratch))
        layers = Path(tempfile.mkdtemp(prefix="files-", dir=home or self.scratch))
        # Memory is the second choice, because before Linux 6.6 an overlay on it cannot create a
        # folder in the place of a deleted one. But NFS and a container's root cannot hold a layer.
        if not _can_hold_layers(layers):
            layers = Path(tempfile.mkdtemp(dir=self.scratch))
        uppers = {}
        try:
            for number, cover in enumerate(self.covers):
                if upper := self._mount(cover, layers / str(number), root):
                    uppers[cover.path] = upper
            for path in (*self.shared, *([home.resolve()] if home else [])):
                if not _below(root, path).exists():
                    _below(root, path).mkdir(parents=True)
                mounts.bind(path, _below(root, path))
            # A path below `root` then names the same file for the script and for the lab.
            _below(root, root).parent.mkdir(parents=True, exist_ok=True)
            _below(root, root).symlink_to("/")
            yield PrivateCopy(root=root, uppers=uppers)
        finally:
            with contextlib.suppress(OSError):  # the first mount has failed
                mounts.detach(root)

    def _mount(self, cover: Cover, layer: Path, root: Path) -> Path | None:
        """Return the folder that gets the changes, or None if the path is read-only."""
        target = _below(root, cover.path)
        if cover.lower is not None:
            self._prepare_layer(cover.path, layer)
            with contextlib.suppress(OSError):  # not every file system can be covered
                mounts.mount_overlay(cover.lower, layer / "upper", layer / "work", target)
                return layer / "upper"
        with contextlib.suppress(FileNotFoundError, PermissionError):  # it is gone, or closed
            mounts.bind(cover.path, target)
        return None

    def _prepare_layer(self, folder: Path, layer: Path) -> None:
        (layer / "work").mkdir(parents=True)
        if self.base is not None and folder in self.base.uppers:
            base = self.base.uppers[folder]
            shutil.copytree(base, layer / "upper", symlinks=True, copy_function=_copy_change)
            return
        # An ordinary user's overlay cannot copy root's folders, such as /var/tmp, by itself.
        usual = [path for path in self.usual_folders if path.is_relative_to(folder)]
        parents = {each for path in usual for each in (path, *path.parents)}
        for path in sorted({folder, *parents} - set(folder.parents)):
            copy = layer / "upper" / path.relative_to(folder)
            copy.mkdir()
            with contextlib.suppress(OSError):  # it has been deleted since the start
                copy.chmod(stat.S_IMODE(path.stat().st_mode) | stat.S_IRWXU)


def _copy_change(source: str, target: str) -> None:
    mode = os.lstat(source).st_mode
    if stat.S_ISCHR(mode):  # a whiteout
        os.mknod(target, stat.S_IFCHR)
    elif stat.S_ISREG(mode):
        shutil.copy2(source, target)


def _below(root: Path, path: Path) -> Path:
    return root / path.relative_to("/")


def _can_hold_layers(folder: Path) -> bool:
    lower, upper, work = (Path(tempfile.mkdtemp(dir=folder)) for _ in range(3))
    try:
        mounts.mount_overlay(lower, upper, work, lower)
    except OSError:
        return False
    mounts.detach(lower)
    return True


def _change_of(file: Path, original: Path) -> list[FileChange]:
    status = file.lstat()
    if stat.S_ISCHR(status.st_mode):  # a whiteout
        return [FileChange(path=str(original), change="deleted")]
    if stat.S_ISDIR(status.st_mode):
        is_replaced = "user.overlay.opaque" in os.listxattr(file) and original.is_dir()
        return [FileChange(path=str(original), change="deleted")] if is_replaced else []
    if not stat.S_ISREG(status.st_mode):
        return []
    # Only new lines are shown, because the others may be secrets that the script never printed.
    known = set(_text_lines(original))
    text = "".join(f"{line}\n" for line in _text_lines(file) if line not in known)
    return [FileChange(path=str(original), change="wrote", text=text[-TEXT_CHARS_MAX:])]


def _text_lines(file: Path) -> list[str]:
    if not file.is_file() or file.stat().st_size > READ_BYTES_MAX:
        return []
    content = file.read_bytes()
    return [] if b"\0" in content else content.decode(errors="replace").splitlines()


def protect(
    *, own: Sequence[Path], shared: Sequence[Path], memory: Path, usual_folders: Sequence[Path]
) -> UserFiles:
    """Make all files read-only for this process, which must have a single thread. This is final.

    It can still write to the folders `own` and `shared`, and scripts to `shared`. The folder
    `memory` gets its temporary files. Raises OSError if the machine does not allow all this.
    """
    temporary_folder = tempfile.gettempdir()
    memory = memory.resolve()
    shared = [path.resolve() for path in shared]
    mounts.enter_namespace()
    mount_points = mounts.mount_points()
    mounts.make_all_read_only()
    mounts.make_writable(Path("/proc"))
    for path in (*own, *shared):
        mounts.bind(path, path)
        mounts.make_writable(path)
    mounts.mount_tmpfs(memory)
    scratch = Path(tempfile.mkdtemp(dir=memory))
    if not _can_hold_layers(scratch):
        raise OSError("the kernel refuses overlayfs")
    own_temporary_folder = memory / "tmp"
    own_temporary_folder.mkdir()
    os.environ["TMPDIR"] = str(own_temporary_folder)
    tempfile.tempdir = None
    shared.append(own_temporary_folder)  # for the stubs, and for a node that a script restarts
    if (agent := Path(os.environ.get("SSH_AUTH_SOCK", ""))).is_socket():
        shared.append(agent.resolve())  # no socket works through an overlay
    usual = (*usual_folders, Path.cwd(), Path.home(), Path(temporary_folder), Path("/var/tmp"))
    return UserFiles(
        covers=_plan_covers(mount_points, scratch),
        shared=shared,
        usual_folders=[path.resolve() for path in (*usual, memory) if os.access(path, os.X_OK)],
        scratch=scratch,
    )


def _plan_covers(mount_points: set[Path], scratch: Path) -> list[Cover]:
    """An overlay cannot cover a folder that has mounts of the machine below it.

    Such a folder gets a stand-in with its small files, and each other entry is covered by itself.
    """
    parents = {parent for point in mount_points for parent in point.parents}

    def cover(path: Path) -> Iterator[Cover]:
        if path in KERNEL_FOLDERS or not os.access(path, os.R_OK | os.X_OK) or not path.is_dir():
            yield Cover(path)
        elif path not in parents:
            yield Cover(path, lower=path)
        else:
            stand_in = Path(tempfile.mkdtemp(dir=scratch))
            yield Cover(path, lower=stand_in)
            for entry in sorted(path.iterdir()):
                if not _copy_entry(entry, stand_in / entry.name):
                    yield from cover(entry)

    return [*cover(Path("/")), *cover(SHARED_MEMORY.resolve())]


def _copy_entry(entry: Path, copy: Path) -> bool:
    """Copy a link or a small file. For anything else, make a mount point and return False."""
    with contextlib.suppress(OSError):
        if entry.is_symlink() or (entry.is_file() and entry.stat().st_size <= READ_BYTES_MAX):
            shutil.copy2(entry, copy, follow_symlinks=False)
            return True
    if os.path.isdir(entry):  # noqa: PTH112 - it must not raise for a closed mount
        copy.mkdir()
    else:
        copy.touch()
    return False
