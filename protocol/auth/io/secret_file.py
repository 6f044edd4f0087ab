"""Creates and reads the file that holds the cluster secret."""

import argparse
import errno
import os
import secrets
import stat
import tempfile
from pathlib import Path

from protocol.auth.secret import SECRET_FILE_VARIABLE, ClusterSecret
from protocol.io.text_file import read_text_file

RANDOM_BYTES = 32
FILE_BYTES_MAX = 64 * 1024
CREATE = "create one with hvlab secret create FILE, or copy the cluster's"
SECRET_REQUIRED = (
    "cannot start without a cluster secret, because anyone who reaches the cluster's ports could "
    f"act as a node or coordinator: {CREATE}, and pass it as --secret-file FILE or in "
    f"{SECRET_FILE_VARIABLE}"
)


def add_secret_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--secret-file",
        type=Path,
        default=os.environ.get(SECRET_FILE_VARIABLE) or None,
        metavar="FILE",
        help="file of mode 600 with the cluster secret, the same for all agents and coordinators "
        f"(required; default: ${SECRET_FILE_VARIABLE})",
    )


def read_secret(path: Path) -> ClusterSecret:
    """Read a secret file. Raises ValueError, which names the cause and the remedy."""
    try:
        text = read_text_file(path, FILE_BYTES_MAX)
        mode = stat.S_IMODE(path.stat().st_mode)
    except OSError as exc:
        raise ValueError(f"cannot read the secret file {path} ({exc.strerror}): {CREATE}") from exc
    if mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise ValueError(
            f"other users have access to the secret file {path} (mode {mode:o}): run chmod 600 "
            "on it"
        )
    try:
        return ClusterSecret(text)
    except ValueError as exc:
        raise ValueError(f"invalid secret file {path} ({exc}): {CREATE}") from None


def create_secret_file(path: Path) -> bool:
    """Write a new random secret with mode 600, or return False if `path` exists. Raises OSError.

    The file appears complete or not at all, and of several concurrent callers one succeeds.
    """
    if os.path.lexists(path):
        return False
    with tempfile.NamedTemporaryFile("w", encoding="ascii", dir=path.parent, prefix=".") as file:
        file.write(f"{secrets.token_hex(RANDOM_BYTES)}\n")
        file.flush()
        os.fsync(file.fileno())
        try:
            os.link(file.name, path)
        except FileExistsError:
            return False
        except OSError as exc:
            if exc.errno not in (errno.EPERM, errno.EOPNOTSUPP):
                raise
            raise OSError(exc.errno, "its file system does not support hard links") from exc
    return True
