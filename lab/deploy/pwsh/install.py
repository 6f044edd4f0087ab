"""Finds pwsh, or installs conda-forge's. `python -m lab.deploy.pwsh.install [PREFIX]` prints it."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.download import LOGIN_VARIABLE
from protocol.client.errors import CliError
from protocol.io.os_errors import in_words

VARIABLE = "HVLAB_PWSH"
TESTED_VERSIONS = ("7.5", "7.6")
"""Oldest first. Others from 7.4 on are accepted, but not promised."""

VERSION = TESTED_VERSIONS[-1]
CHANNEL = "conda-forge"
MIRROR_VARIABLE = "HVLAB_CONDA_MIRROR"
PROGRAM = "bin/pwsh"
COMPLETE = ".complete"
"""Marks a prefix whose installation was not interrupted."""

OFFLINE = {"POWERSHELL_TELEMETRY_OPTOUT": "1", "POWERSHELL_UPDATECHECK": "Off"}
INSTALL_TIMEOUT_S = 1800
VERSION_TIMEOUT_S = 60
REMEDY = f"install PowerShell {VERSION}, and put pwsh on the PATH or name it in {VARIABLE}"


class NoPowerShell(CliError):
    """PowerShell is missing or does not run."""

    code = "no-powershell"


def cached_prefix(environ: Mapping[str, str]) -> Path:
    return cache_folder(environ) / f"powershell-{VERSION}"


def find_pwsh(environ: Mapping[str, str] = os.environ) -> Path | None:
    """Return the pwsh of $HVLAB_PWSH, of the PATH or of the cache. Installs nothing.

    An untested version on the PATH is used only if the cache has no pwsh.
    """
    named = environ.get(VARIABLE)
    program = shutil.which(named or "pwsh", path=environ.get("PATH", os.defpath))
    if program is None:
        if named:
            raise NoPowerShell(
                f"{VARIABLE} is {named!r}, which is not a program: correct or unset it"
            )
        return _cached_pwsh(environ)
    if not named and (cached := _cached_pwsh(environ)):
        version = _ask_version(program, environ)
        if version is not None and not is_tested(version):
            return cached
    return Path(program).absolute()


def is_tested(version: str) -> bool:
    """Return whether hvlab's tests run with the release line of a version such as 7.5.4."""
    return ".".join(version.split(".")[:2]) in TESTED_VERSIONS


def _cached_pwsh(environ: Mapping[str, str]) -> Path | None:
    prefix = cached_prefix(environ)
    return prefix / PROGRAM if (prefix / COMPLETE).exists() else None


def _ask_version(program: str, environ: Mapping[str, str]) -> str | None:
    """Return None if the program does not say. Starting it in earnest then reports the cause."""
    try:
        output = subprocess.check_output(
            [program, "-Version"],
            env={**environ, **OFFLINE, "DOTNET_STARTUP_HOOKS": ""},
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            errors="replace",
            timeout=VERSION_TIMEOUT_S,
        )
    except (OSError, subprocess.SubprocessError):
        return None
    version = re.search(r"\d+\.\d+\.\d+", output)
    return version[0] if version else None


def require_pwsh(environ: Mapping[str, str] = os.environ) -> Path:
    """Return pwsh, after installing it into the cache if there is none."""
    return find_pwsh(environ) or install(cached_prefix(environ), environ)


def install(prefix: Path, environ: Mapping[str, str] = os.environ) -> Path:
    """Install PowerShell into `prefix` unless it is there, and return the program."""
    with locked(prefix):
        if not (prefix / COMPLETE).exists():
            channel, login = _find_channel(environ)
            print(
                f"hvlab: installing PowerShell {VERSION} from {channel} into {prefix} "
                "(once; about 90 MB to download)",
                file=sys.stderr,
                flush=True,
            )
            _download(channel, prefix, {**environ, LOGIN_VARIABLE: login})
            (prefix / COMPLETE).touch()
    return prefix / PROGRAM


def _find_channel(environ: Mapping[str, str]) -> tuple[str, str]:
    """Return conda-forge or its mirror, and apart from it the login, which is never shown."""
    mirror = environ.get(MIRROR_VARIABLE, "").strip()
    if not mirror:
        return CHANNEL, ""
    if url := re.fullmatch(r"(https?://)(?:(\S*)@)?(\S+)", mirror, re.IGNORECASE):
        scheme, login, rest = url.groups("")
        return scheme + rest, login
    folder = Path(os.path.expanduser(mirror.removeprefix("file://")))  # noqa: PTH111 - Path's may raise
    if os.path.isdir(folder):  # noqa: PTH112 - as above
        return folder.absolute().as_uri(), ""
    raise NoPowerShell(
        f"{MIRROR_VARIABLE} is neither a URL nor a folder: set it to a value such as "
        f"https://HOST/{CHANNEL}"
    )


def _download(channel: str, prefix: Path, environ: Mapping[str, str]) -> None:
    # In a process of its own: rattler starts threads, and the caller may be in an event loop.
    script = Path(__file__).with_name("download.py")
    argv = [sys.executable, "-P", str(script), channel, f"powershell {VERSION}.*", str(prefix)]
    try:
        done = subprocess.run(
            argv, env=environ, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=INSTALL_TIMEOUT_S, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        reason = "timed out"
    else:
        if done.returncode == 0:
            return
        root_cause = done.stderr.rpartition("Caused by:")[2]
        reason = " ".join(root_cause.split()) or f"exit code {done.returncode}"
    if remedy := environ.get("HVLAB_PWSH_REMEDY"):  # the image's: a container cannot mend itself
        raise NoPowerShell(f"cannot install PowerShell from {channel} ({reason}): {remedy}")
    if channel == CHANNEL:
        remedy = f"connect to the network, name a mirror of it in {MIRROR_VARIABLE}"
    else:
        remedy = f"check {MIRROR_VARIABLE}, which must name the folder that has noarch/ in it"
    raise NoPowerShell(
        f"cannot install PowerShell from {channel} ({reason}): {remedy}, or {REMEDY}. "
        "If your company has its own certificate authority, name its certificates in SSL_CERT_FILE"
    )


if __name__ == "__main__":
    try:
        print(install(Path(sys.argv[1]).absolute()) if sys.argv[1:] else require_pwsh())
    except (CliError, OSError) as error:
        sys.exit(f"hvlab: {in_words(error)}")
