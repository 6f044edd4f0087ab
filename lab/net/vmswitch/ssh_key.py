"""The lab's ssh key, which every Linux guest of the lab accepts for root."""

import subprocess
import tempfile
from pathlib import Path

from lab.common.errors import LabError
from lab.process.home import locked

INSTALL_SSH = "install the OpenSSH client (Debian package openssh-client)"


def ensure_key(folder: Path) -> Path:
    """Return the private key in the lab's folder, creating it first if needed. Raises LabError."""
    key = folder / "ssh-key"
    with locked(folder / "ssh-key.lock"):
        if not (key.exists() and public_path(key).exists()):
            with tempfile.TemporaryDirectory(dir=folder) as scratch:
                _generate(Path(scratch))
                Path(scratch, "key").replace(key)
                Path(scratch, "key.pub").replace(public_path(key))
    return key


def public_path(key: Path) -> Path:
    return key.with_suffix(".pub")


def _generate(folder: Path) -> None:
    command = ("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "hvlab", "-f", "key")
    try:
        subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True)
    except FileNotFoundError:
        raise LabError(f"ssh-keygen is not installed: {INSTALL_SSH}") from None
    except subprocess.CalledProcessError as error:
        raise LabError(f"cannot create the lab's ssh key: {error.stderr.strip()}") from None
