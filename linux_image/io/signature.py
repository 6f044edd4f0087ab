"""Checks the signature of a mirror's InRelease file, with gpgv or, as in Debian 13, with sqv."""

import base64
import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from linux_image.debian import binary_keyring
from linux_image.recipe import RELEASE_KEY, BuildError

VARIABLE = "HVLAB_DEBIAN_KEYRING"


class Verifier:
    """Trusts the keys in $HVLAB_DEBIAN_KEYRING, or else Debian's release key."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        program = shutil.which("gpgv") or shutil.which("sqv")
        if program is None:
            raise BuildError(
                "neither gpgv nor sqv is installed",
                "install gpgv, which is part of GnuPG and checks Debian's signature",
            )
        self._program = program
        self._keys, self._signer = base64.b64decode(RELEASE_KEY), "Debian's release key"
        if named := environ.get(VARIABLE):
            self._signer = f"a key in {named}"
            try:
                path = Path(os.path.expanduser(named))  # noqa: PTH111 - Path's may raise
                self._keys = binary_keyring(path.read_bytes())
            except (OSError, ValueError) as error:
                raise BuildError(
                    f"{named} cannot be read ({getattr(error, 'strerror', error)})",
                    f"name a file of OpenPGP public keys in {VARIABLE}, or unset it",
                ) from None

    def signed_text(self, message: bytes, origin: str, scratch: Path) -> str:
        """Return only the text that a trusted key has signed. Raises BuildError."""
        keyring, signed, text = (scratch / name for name in ("keys.gpg", "InRelease", "Release"))
        keyring.write_bytes(self._keys)
        signed.write_bytes(message)
        text.unlink(missing_ok=True)
        is_gpgv = Path(self._program).name == "gpgv"
        options = ["--homedir", str(scratch), "--status-fd", "1"] if is_gpgv else ["--cleartext"]
        argv = [self._program, *options, "--keyring", str(keyring), "--output", str(text)]
        done = subprocess.run([*argv, str(signed)], capture_output=True, check=False)
        is_valid = done.returncode == 0
        if is_gpgv:  # it also fails for the further signatures, whose keys it does not have
            status = [line.split()[1] for line in done.stdout.splitlines()]
            is_valid = b"GOODSIG" in status and status.count(b"PLAINTEXT") == 1
        if not is_valid:
            raise BuildError(
                f"{origin} has no valid signature by {self._signer}",
                f"name another mirror in HVLAB_DEBIAN_MIRROR, or this one's keys in {VARIABLE}",
            )
        return text.read_text(encoding="utf-8", errors="replace")
