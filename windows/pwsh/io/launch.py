"""The command line and environment of a pwsh that runs as if on a node of a lab."""

import os
import sys
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.deploy.pwsh.cache import cache_folder
from lab.deploy.pwsh.install import OFFLINE, require_pwsh
from protocol.naming import DOMAIN
from windows.pwsh.io.build import ASSEMBLY, CATALOGUE, MODULES, require_runtime

PROFILE = r"C:\Users\Administrator"
WINDOWS_VARIABLES = {
    "ALLUSERSPROFILE": r"C:\ProgramData",
    "APPDATA": rf"{PROFILE}\AppData\Roaming",
    "CommonProgramFiles": r"C:\Program Files\Common Files",
    "ComSpec": r"C:\Windows\system32\cmd.exe",
    "HOMEDRIVE": "C:",
    "HOMEPATH": PROFILE.removeprefix("C:"),
    "LOCALAPPDATA": rf"{PROFILE}\AppData\Local",
    "OS": "Windows_NT",
    "ProgramData": r"C:\ProgramData",
    "ProgramFiles": r"C:\Program Files",
    "ProgramFiles(x86)": r"C:\Program Files (x86)",
    "PUBLIC": r"C:\Users\Public",
    "SystemDrive": "C:",
    "SystemRoot": r"C:\Windows",
    "TEMP": rf"{PROFILE}\AppData\Local\Temp",
    "TMP": rf"{PROFILE}\AppData\Local\Temp",
    "USERDNSDOMAIN": DOMAIN,
    "USERDOMAIN": DOMAIN.partition(".")[0].upper(),
    "USERNAME": "Administrator",
    "USERPROFILE": PROFILE,
    "windir": r"C:\Windows",
}
SESSION_VARIABLES = {
    *("DOTNET_STARTUP_HOOKS", "COMPUTERNAME"),
    *("HVLAB_NODE", "HVLAB_CLUSTER", "HVLAB_SESSION", "HVLAB_DRIVES", "HVLAB_JSON"),
    *("HVLAB_JOURNAL", "HVLAB_RUN", "HVLAB_ORIGIN", "HVLAB_REQUIRES_7"),
    *("HVLAB_STRICT", "HVLAB_RELEASE", "HVLAB_LOGON", "HVLAB_WINRM_COMMAND"),
}
"""Not inherited when one session starts another."""


@dataclass(frozen=True, slots=True)
class Launch:
    """How to start pwsh. Every pwsh that inherits `env` has the Windows surround."""

    program: Path
    env: dict[str, str]

    def argv(self, *arguments: str) -> list[str]:
        return [str(self.program), "-NoLogo", "-NoProfile", *arguments]


def prepare(
    api_url: str,
    *,
    node: str = "",
    cluster: str = "",
    remote: bool = False,
    default_node: str = "",
    drives: Path | None = None,
    journal: Path | None = None,
    strict_release: str = "",
    environ: Mapping[str, str] = os.environ,
) -> Launch:
    """Return how to start pwsh on a node. The first call installs pwsh and compiles the modules.

    `node` is the node that the user chose, whose features and cluster then apply; otherwise the
    session is named after `default_node`. `remote` says that the session ends with its node.
    `drives` is the folder for the nodes' C: drives, by default one in the cache.
    `journal` is the folder in which the session records its gaps and calls.
    `strict_release` is the release of a strict lab, for which the first call compiles them.
    """
    inherited = {name: value for name, value in environ.items() if name not in SESSION_VARIABLES}
    inherited |= OFFLINE
    cache = cache_folder(environ)
    runtime = require_runtime(require_pwsh(environ), cache, inherited, strict_release)
    drives = drives or cache / "drives" / f"{zlib.crc32(api_url.encode()):08x}"
    temp = environ.get("TMPDIR") or "/tmp"
    session = {
        "DOTNET_STARTUP_HOOKS": str(runtime / ASSEMBLY),
        # A session is short. By default, .NET spends more on optimising it than that saves.
        "DOTNET_TC_CallCountThreshold": "1000",  # hexadecimal
        "PATH": _search_path(runtime / "bin", environ.get("PATH", os.defpath)),
        "PSModulePath": _prepend(MODULES, environ.get("PSModulePath", "")),
        "HVLAB_API": api_url,
        "HVLAB_CATALOGUE": str(CATALOGUE),
        "HVLAB_CLUSTER": cluster,
        "HVLAB_NODE": node or default_node,
        "HVLAB_SESSION": "remote" if remote else "node" if node else "",
        "HVLAB_DRIVES": str(drives),
        "HVLAB_JOURNAL": str(journal or ""),
        "HVLAB_RUN": "" if remote else os.urandom(8).hex(),
        "HVLAB_PYTHON": sys.executable,
        "COMPUTERNAME": node or default_node,
        "TMPDIR": temp,
        "NUMBER_OF_PROCESSORS": str(os.cpu_count()),
        "PROCESSOR_ARCHITECTURE": "ARM64" if os.uname().machine == "aarch64" else "AMD64",
        **WINDOWS_VARIABLES,
    }
    if not session["HVLAB_NODE"]:  # there is no drive C:
        session |= {"TEMP": temp, "TMP": temp}
    session = {name: value for name, value in session.items() if value}
    return Launch((runtime / "bin/pwsh").readlink(), inherited | session)


def _search_path(programs: Path, path: str) -> str:
    """Put hvlab's programs first, and a spare entry at each end.

    A script that adds a folder with ";", as on Windows, spoils the entry next to it. That must not
    uncover the machine's own `shutdown`.
    """
    return _prepend(programs, os.pathsep.join((f"{programs}/.", path, f"{programs}/./")))


def _prepend(folder: Path, path: str) -> str:
    return os.pathsep.join(dict.fromkeys(filter(None, (str(folder), *path.split(os.pathsep)))))
