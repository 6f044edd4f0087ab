"""Compiles the base assembly and the modules into the cache, once for each pwsh.

`python -m windows.pwsh.io.build` does that ahead of the first shell, as the container image does.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterable, Mapping
from pathlib import Path

from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.install import OFFLINE, REMEDY, NoPowerShell, require_pwsh
from protocol.client.errors import CliError
from protocol.io.os_errors import in_words

PACKAGE = Path(__file__).resolve().parent.parent
BASE, MODULES, PROGRAMS = PACKAGE / "base", PACKAGE / "modules", PACKAGE / "bin"
CATALOGUE = PACKAGE / "catalogue"

ASSEMBLY = "Hvlab.dll"
PWSH_NAMES = ("pwsh", "pwsh.exe", "powershell", "PowerShell", "powershell.exe", "PowerShell.exe")
SHADOWED_PROGRAMS = {
    "shutdown.sh": ("shutdown", "shutdown.exe", "reboot", "poweroff", "halt"),
    "chcp.sh": ("chcp", "chcp.com"),
    "cmd.sh": ("cmd", "cmd.exe"),
    "hostname.sh": ("hostname", "hostname.exe"),
    "record-gap.sh": ("hvlab-record-gap",),
    "whoami.sh": ("whoami", "whoami.exe"),
}

REHEARSAL_RELEASE = "2008r2"
"""The personality of a rehearsal's default lab, which is strict and so has modules of its own."""

COMPILE_TIMEOUT_S = 600
COMPILER_SETTINGS = {"DOTNET_TieredPGO": "0", "DOTNET_GCgen0size": "4000000"}
"""The compiler runs once, so profiling it is wasted, and it allocates much: 64 MiB, in hex."""

PROGRESS = "compiled "
"""How Build.ps1 begins the line for each assembly."""


def require_runtime(
    pwsh: Path, cache: Path, environ: Mapping[str, str], strict_release: str = ""
) -> Path:
    """Return the folder with the base assembly and the programs for this pwsh, building it once.

    That also compiles the modules: for a strict lab of `strict_release`, or else for lenient labs.
    """
    sources = sorted([*BASE.rglob("*.cs"), *PROGRAMS.iterdir()])
    folder = cache / "modules" / f"Hvlab-{_fingerprint(pwsh.resolve(), sources)}"
    if not _is_current(folder):
        _say("compiling the PowerShell modules (once; this takes 10 to 30 s)")
        with locked(folder):
            if not _is_current(folder):
                _build(pwsh, folder, environ, strict_release)
    return folder


def require_modules(pwsh: Path, assembly: Path, strict_release: str) -> None:
    """Compile the modules for a base `assembly` now, which their first import would do."""
    marker = _modules_marker(assembly, strict_release)
    if marker.exists():
        return
    with locked(assembly.parent):
        if not marker.exists():
            _say("compiling the PowerShell modules for this lab (once)")
            _compile_release(pwsh, assembly, {**os.environ, **OFFLINE}, strict_release)


def _modules_marker(assembly: Path, strict_release: str) -> Path:
    sources = sorted([*MODULES.rglob("*.cs"), *CATALOGUE.rglob("*.txt")])
    # Not the whole path: the container image moves the cache after it has been filled.
    fingerprint = _fingerprint(Path(assembly.name), sources)
    return assembly.with_name(f"modules{strict_release}-{fingerprint}")


def _say(text: str) -> None:
    print(f"hvlab: {text}", file=sys.stderr, flush=True)


def _fingerprint(pwsh: Path, sources: Iterable[Path]) -> str:
    digest = hashlib.sha256(os.fsencode(pwsh))
    for source in sources:
        digest.update(source.read_bytes())
    return digest.hexdigest()[:16]


def _engine_stamp(program: Path) -> str:
    """Return a text that changes when PowerShell is upgraded in place.

    The time is in whole seconds, because the layers of a container image keep no more.
    """
    engine = program.with_name("System.Management.Automation.dll").stat()
    return f"{engine.st_size} {int(engine.st_mtime)}"


def _is_current(folder: Path) -> bool:
    try:
        return (folder / "stamp").read_text() == _engine_stamp((folder / "bin/pwsh").readlink())
    except OSError:
        return False


def _compile_release(
    pwsh: Path, assembly: Path, environ: Mapping[str, str], strict_release: str
) -> Path:
    """Compile what is missing, and return PowerShell's folder."""
    settings = {
        **COMPILER_SETTINGS,
        "NO_COLOR": "1",
        "HVLAB_CATALOGUE": str(CATALOGUE),
        "HVLAB_STRICT": "1" if strict_release else "0",
        "HVLAB_RELEASE": strict_release,
    }
    home = _compile(pwsh, assembly, {**environ, **settings})
    _modules_marker(assembly, strict_release).touch()
    return home


def _build(pwsh: Path, folder: Path, environ: Mapping[str, str], strict_release: str) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    program = _compile_release(pwsh, folder / ASSEMBLY, environ, strict_release) / "pwsh"
    if not os.access(program, os.X_OK):
        raise NoPowerShell(f"{pwsh} is installed without the program {program}: {REMEDY}")
    programs = folder / "bin"
    programs.mkdir()
    for name in PWSH_NAMES:  # links, because Ansible starts a second pwsh for a wrapper script
        (programs / name).symlink_to(program)
    for source, names in SHADOWED_PROGRAMS.items():
        for name in names:
            shutil.copyfile(PROGRAMS / source, programs / name)
            (programs / name).chmod(0o755)
    (folder / "stamp").write_text(_engine_stamp(program))


def _compile(pwsh: Path, assembly: Path, environ: Mapping[str, str]) -> Path:
    """Run Build.ps1 and show its progress. Return PowerShell's folder."""
    argv = [str(pwsh), "-NoProfile", "-NonInteractive", "-File", str(BASE / "Build.ps1")]
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        try:
            process = subprocess.Popen(
                [*argv, str(assembly)],
                env=environ,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=errors,
                errors="replace",
            )
        except OSError as exc:
            raise NoPowerShell(f"cannot run {pwsh} ({in_words(exc)}): {REMEDY}") from exc
        with process:
            last_line = _follow_progress(process)
        if process.returncode != 0 or not assembly.exists():
            errors.seek(0)
            reason = errors.read().strip() or "it is not PowerShell"
            raise NoPowerShell(f"{pwsh} cannot compile hvlab's modules: {reason}: {REMEDY}")
    return Path(last_line)


def _follow_progress(process: subprocess.Popen[str]) -> str:
    """Report each assembly as it is compiled, and return the last line of the output."""
    assert process.stdout is not None
    total = 1 + len(list(MODULES.iterdir()))
    done = 0
    line = ""
    timer = threading.Timer(COMPILE_TIMEOUT_S, process.kill)
    timer.start()
    try:
        for line in map(str.strip, process.stdout):
            if line.startswith(PROGRESS):
                done += 1
                _say(f"{line} ({done} of {total})")
        if timer.finished.is_set():
            raise NoPowerShell(f"compiling took more than {COMPILE_TIMEOUT_S} s: {REMEDY}")
    finally:
        timer.cancel()
        timer.join()  # the caller may fork next, and must have no other thread
    return line


def _build_ahead() -> None:
    pwsh = require_pwsh()
    runtime = require_runtime(pwsh, cache_folder(os.environ), {**os.environ, **OFFLINE})
    require_modules((runtime / "bin/pwsh").readlink(), runtime / ASSEMBLY, REHEARSAL_RELEASE)


if __name__ == "__main__":
    try:
        _build_ahead()
    except (CliError, OSError) as error:
        sys.exit(f"hvlab: {in_words(error)}")
