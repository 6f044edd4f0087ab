"""The files in a lab's folder that hold its API tokens and its cluster secret."""

import contextlib
import os
import secrets
import tempfile
from pathlib import Path

from lab.common.errors import LabError
from protocol.auth.io.secret_file import create_secret_file

TOKEN_BYTES = 32


def token_path(folder: Path, *, read_only: bool) -> Path:
    return folder / ("api-token-read-only" if read_only else "api-token")


def secret_path(folder: Path) -> Path:
    return folder / "cluster-secret"


def ensure_cluster_secret(folder: Path) -> Path:
    """Create the lab's cluster secret if it has none, and return the file."""
    path = secret_path(folder)
    try:
        create_secret_file(path)
    except OSError as exc:
        raise LabError(f"cannot create the secret file {path}: {exc.strerror}") from exc
    return path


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
