"""Take a lab's folder witnesses offline by renaming their folders, and bring them back.

The names on disk are the whole state, so any command can see and heal the fault of another.
"""

from pathlib import Path

from lab.common.errors import LabError
from lab.process.home import unused_name, witness_path

_OFFLINE_NAMES = ((".", " is away"), ("", " that is down"))
"""Prefix and suffix of an offline folder. The second is from scenarios of earlier versions."""


def online(state_dir: Path) -> list[Path]:
    """Return the witness folders that nodes can reach."""
    return [path for path in _folders(state_dir) if _original(path) is None]


def offline(state_dir: Path) -> dict[Path, Path]:
    """Map each witness folder that is missing to where it is now."""
    renamed = {original: path for path in _folders(state_dir) if (original := _original(path))}
    return {original: path for original, path in renamed.items() if not original.exists()}


def take_offline(state_dir: Path) -> None:
    """Make every folder witness unreachable. Raises LabError if the lab has none."""
    if not _folders(state_dir):
        raise LabError(
            "the lab has no folder witness: configure one first, or take a "
            "witness disk away with pause-san or cut-witness"
        )
    # A renamed folder beside its original is outdated, and must never be brought back.
    for path in _folders(state_dir):
        if (original := _original(path)) and original.exists():
            path.rename(unused_name(path))
    prefix, suffix = _OFFLINE_NAMES[0]
    for path in online(state_dir):
        path.rename(path.with_name(f"{prefix}{path.name}{suffix}"))


def bring_online(state_dir: Path) -> None:
    """Undo `take_offline`. Does nothing if no witness is offline."""
    for original, path in offline(state_dir).items():
        path.rename(original)


def _folders(state_dir: Path) -> list[Path]:
    paths = witness_path(state_dir, "").glob("*")
    return sorted(path for path in paths if not path.name.endswith(".replaced"))


def _original(path: Path) -> Path | None:
    for prefix, suffix in _OFFLINE_NAMES:
        if path.name.startswith(prefix) and path.name.endswith(suffix):
            return path.with_name(path.name.removeprefix(prefix).removesuffix(suffix))
    return None
