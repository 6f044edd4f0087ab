"""Tells the user's own files from those of Python, of libraries and of the system."""

import functools
import os
import sys
import sysconfig
from pathlib import Path

SYSTEM_FOLDERS = ("/proc", "/sys", "/dev", "/etc", "/run", "/bin", "/sbin", "/lib", "/lib64")
SHARED_FOLDERS = ("/usr/bin", "/usr/sbin", "/usr/lib", "/usr/share")


@functools.cache
def _foreign_folders() -> tuple[Path, ...]:
    of_python = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "scripts")]
    own = os.fspath(Path(__file__).parents[1])
    folders = (
        *SYSTEM_FOLDERS,
        *SHARED_FOLDERS,
        *of_python,
        os.fspath(Path(sys.executable).parent),
        own,
    )
    return tuple(map(Path, folders))


def is_users(path: Path) -> bool:
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.parts)
    return not is_installed and not any(map(path.is_relative_to, _foreign_folders()))


def portable_name(path: Path, source_folder: Path) -> str:
    """Name a path of the project from the set-up's folder, so that another checkout agrees."""
    is_in_project = path.is_relative_to(source_folder) or path.is_relative_to(Path.cwd())
    return os.path.relpath(path, source_folder) if is_in_project else str(path)
