"""The files in a lab's folder that hold its API tokens. All its coordinators share them."""

import contextlib
import os
import secrets
import tempfile
from pathlib import Path

from lab.errors import LabError

TOKEN_BYTES = 32


def token_path(folder: Path, *, read_only: bool) -> Path:
    return folder / ("api-token-read-only" if read_only else "api-token")


def token_options(folder: Path) -> tuple[str, ...]:
    """Return a coordinator's token options, and create those of the files that are missing."""
    full, read_only = token_path(folder, read_only=False), token_path(folder, read_only=True)
    for path in (full, read_only):
        if not path.exists():
            create_secret(path)
    return ("--token-file", str(full), "--read-only-token-file", str(read_only))


def create_secret(path: Path) -> None:
    """Write a new token or password with mode 0600. The file appears complete or not at all."""
    try:
        descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
        try:
            with os.fdopen(descriptor, "w", encoding="ascii") as file:
                file.write(f"{secrets.token_hex(TOKEN_BYTES)}\n")
                file.flush()
                os.fsync(descriptor)
            Path(temporary).replace(path)
        finally:
            with contextlib.suppress(FileNotFoundError):
                Path(temporary).unlink()
    except OSError as exc:
        raise LabError(f"cannot create the token file {path}: {exc.strerror}") from exc
