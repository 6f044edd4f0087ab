"""Compare what hvlab offers now with the lines pinned in `pinned/`."""

import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
PINNED = HERE / "pinned"
ARCHIVE = HERE / "files.tar.xz"


def pinned(name: str) -> list[str]:
    lines = (PINNED / f"{name}.txt").read_text(encoding="utf-8").splitlines()
    assert lines, f"pinned/{name}.txt is empty"
    return lines


def assert_kept(before: Iterable[str], now: Iterable[str]) -> None:
    """Fail if a line of `before` is missing from `now`. New lines are fine."""
    missing = sorted(set(before) - set(now))
    assert not missing, "removed or renamed; keep these, at least as aliases:\n" + "\n".join(
        missing
    )


def key_paths(data: object, path: str = "") -> Iterator[str]:
    """Yield the path of every key in JSON data. All items of a list share the path `[]`."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from key_paths(value, f"{path}.{key}")
    elif isinstance(data, list):
        for item in data:
            yield from key_paths(item, f"{path}[]")


def leaves(data: object, path: str = "") -> Iterator[str]:
    """Yield `path = value` for every scalar in nested data, with the index of each list item."""
    if isinstance(data, dict):
        yield f"{path} is a mapping"
        for key, value in data.items():
            yield from leaves(value, f"{path}.{key}")
    elif isinstance(data, list | tuple):
        yield f"{path} is a list"
        for index, item in enumerate(data):
            yield from leaves(item, f"{path}[{index}]")
    else:
        yield f"{path} = {data!r}"


def unpack_files(folder: Path, *prefixes: str) -> Path:
    """Extract the stored files whose paths start with one of `prefixes` into `folder`."""
    with tarfile.open(ARCHIVE) as archive:
        for member in archive:
            if member.name.startswith(prefixes):
                path = folder / member.name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(archive.extractfile(member).read())
    return folder
