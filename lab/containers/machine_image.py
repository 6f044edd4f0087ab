"""Build the image from this machine's Python, packages and libraries, without a registry.

This takes seconds, since nothing is downloaded. Programs are invoked as in the Dockerfile's image,
and run with the same package versions as the local `hvlab`.
"""

import importlib.metadata
import io
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from importlib.util import cache_from_source
from pathlib import Path

from lab.common.errors import LabError
from lab.net.compose.docker import PROGRAMS_LABEL, ROOT, run_command
from protocol.io.packages import PACKAGES

HOME = Path("/opt/hvlab")
"""The same path as in the Dockerfile."""

THIRD_PARTY_PROGRAMS = ("etcd", "prometheus", "hey")
SHELL_TOOLS = ("bash", "cat", "chmod", "dirname", "grep", "install", "sleep", "tr")
PROGRAMS = (*SHELL_TOOLS, "openssl", *THIRD_PARTY_PROGRAMS)
"""Programs that containers run besides Python; copied if installed."""

BIN = Path("/usr/local/bin")
"""Where `PROGRAMS` go in the image."""

POWERSHELL = Path("/opt/powershell")
COMMAND = f"#!{HOME}/bin/python\nfrom hvlab._root import main\nmain()\n"
"""The `hvlab` command."""

SETTINGS = ("/etc/ld.so.cache", "/usr/lib/ssl/openssl.cnf", "/etc/ssl/openssl.cnf")
EXCLUDED = re.compile("tests?|idlelib|tkinter|turtledemo|ensurepip|(site|dist)-packages|config-.*")
"""Folders to exclude from the image."""

USER_ID = 10001
USERS = (
    f"root:x:0:0::/root:/sbin/nologin\nhvlab:x:{USER_ID}:{USER_ID}::/var/lib/hvlab:/sbin/nologin\n"
)
FOLDERS = {
    "tmp": (0o1777, 0),
    "prometheus": (0o700, USER_ID),
    "var/lib/hvlab": (0o700, USER_ID),
    "var/lib/hvlab/lab-folder": (0o700, USER_ID),
    "var/lib/hvlab/secret": (0o700, USER_ID),
    "var/lib/hvlab/vm-switch": (0o700, USER_ID),
    "var/lib/hvlab/witness": (0o700, USER_ID),
}
"""Mode and owner of each mount point; new volumes inherit them."""

CHANGES = (
    *("USER hvlab", f"ENV PYTHONUNBUFFERED=1 PATH={HOME}/bin:{BIN}:{POWERSHELL}/bin"),
    *('ENTRYPOINT ["/opt/hvlab/bin/python", "-m"]', 'CMD ["agent", "--help"]'),
)
COMPILING_DOCKERFILE = """\
FROM {tag}
ENV XDG_CACHE_HOME=/var/cache/hvlab
USER root
RUN python -m windows.pwsh.io.build && chmod -R a+rwX "$XDG_CACHE_HOME"
USER hvlab
"""
"""Without the compiled modules, each container of compose/run.yaml would compile them again."""


def powershell_prefix() -> Path | None:
    """Return the folder of this machine's PowerShell if it is conda-forge's, which can be moved."""
    from lab.deploy.pwsh.install import find_pwsh

    program = find_pwsh()
    parents = program.resolve().parents[:2] if program else ()
    return next((parent for parent in parents if (parent / "powershell/pwsh").exists()), None)


def make(
    tag: str, distributions: Iterable[str], labels: Mapping[str, str], powershell: Path | None
) -> None:
    """Import an image `tag` that holds `distributions`, this checkout's packages and PowerShell."""
    python = Path(sys.executable).resolve()
    stdlib, site = Path(sysconfig.get_path("stdlib")), Path(sysconfig.get_path("purelib"))
    inside = HOME / "lib" / stdlib.name / "site-packages"
    files = {path: path for path in (python, *_walk_files(stdlib))}
    files |= {Path(at): BIN / name for name in PROGRAMS if (at := shutil.which(name))}
    files |= {path: inside / path.relative_to(site) for path in _installed(site, distributions)}
    if powershell is not None:
        powershell_files = (path for path in _walk_files(powershell) if path.is_file())
        files |= {path: POWERSHELL / path.relative_to(powershell) for path in powershell_files}
    copied = {site, powershell}
    files |= {path: path for path in _libraries(files) if copied.isdisjoint(path.resolve().parents)}
    files |= {path: path for path in map(Path, SETTINGS) if path.exists()}
    others = " ".join(name for name in THIRD_PARTY_PROGRAMS if shutil.which(name))
    label_changes = [
        f'LABEL {name}="{value}"' for name, value in {PROGRAMS_LABEL: others, **labels}.items()
    ]
    changes = [arg for change in (*CHANGES, *label_changes) for arg in ("--change", change)]
    with (
        tempfile.TemporaryDirectory(prefix="hvlab-image-") as folder,
        tempfile.TemporaryFile() as out,
    ):
        files |= {path: inside / path.relative_to(folder) for path in _copy_sources(Path(folder))}
        with tarfile.open(fileobj=out, mode="w") as tar:
            for path, name in files.items():
                _add(tar, path, name)
            _add_generated_files(tar, python)
        out.seek(0)
        run_command(["docker", "import", *changes, "-", tag], stdin=out)
    if powershell is not None:
        _compile_modules(tag)


def _compile_modules(tag: str) -> None:
    with tempfile.TemporaryDirectory(prefix="hvlab-image-") as context:
        dockerfile = COMPILING_DOCKERFILE.format(tag=tag)
        Path(context, "Dockerfile").write_text(dockerfile, encoding="utf-8")
        run_command(["docker", "build", "--network", "none", "--tag", tag, context])


def _walk_files(folder: Path) -> Iterator[Path]:
    for parent, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not EXCLUDED.fullmatch(name)]
        yield from (Path(parent, name) for name in names)


def _installed(site: Path, distributions: Iterable[str]) -> Iterator[Path]:
    """Yield the distributions' files that are inside site-packages and not excluded.

    Cached bytecode is included too. Without it, every container would compile at each start.
    """
    for name in distributions:
        for entry in importlib.metadata.files(name) or ():
            path = site / entry
            is_excluded = any(part == ".." or EXCLUDED.fullmatch(part) for part in entry.parts)
            if not is_excluded and path.is_file():
                yield path
                if path.suffix == ".py" and (cached := Path(cache_from_source(str(path)))).exists():
                    yield cached


def _copy_sources(folder: Path) -> Iterator[Path]:
    """Copy this checkout's packages to `folder`, byte-compile them once and return the files."""
    for package in PACKAGES:
        shutil.copytree(
            ROOT / package, folder / package, ignore=shutil.ignore_patterns("__pycache__")
        )
    compiling = ("-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash")
    run_command([sys.executable, *compiling, str(folder)])
    return _walk_files(folder)


def _libraries(files: Iterable[Path]) -> set[Path]:
    """Return the shared libraries that `files` link against."""
    linked = [str(path) for path in files if _is_elf(path)]
    output = subprocess.run(["ldd", *linked], capture_output=True, text=True, check=False).stdout
    paths = re.findall(r"(?:=> |^\t)(/\S+) \(0x", output, re.MULTILINE)
    if not paths:
        raise LabError("ldd did not list Python's shared libraries: install libc-bin")
    return {Path(path) for path in paths} - set(files)


def _is_elf(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def _add(tar: tarfile.TarFile, path: Path, name: Path) -> None:
    """Add a world-readable regular file, following links."""
    info = tar.gettarinfo(str(path.resolve()), str(name))
    info.uid = info.gid = 0
    info.mode = 0o755 if info.mode & 0o100 else 0o644
    info.type = tarfile.REGTYPE
    info.size = path.stat().st_size
    with path.open("rb") as file:
        tar.addfile(info, file)


def _add_generated_files(tar: tarfile.TarFile, python: Path) -> None:
    """Add the virtual environment, the user database and the empty folders."""
    texts = {
        HOME / "pyvenv.cfg": f"home = {python.parent}\ninclude-system-site-packages = false\n",
        HOME / "bin/hvlab": COMMAND,
        Path("/etc/passwd"): USERS,
        Path("/etc/group"): f"root:x:0:\nhvlab:x:{USER_ID}:\n",
    }
    for path, text in texts.items():
        info = tarfile.TarInfo(str(path))
        info.size, info.mode = len(text), 0o755 if text.startswith("#!") else 0o644
        tar.addfile(info, io.BytesIO(text.encode()))
    shell = BIN / "bash"
    for at, target in ((HOME / "bin/python", python), ("/bin/bash", shell), ("/bin/sh", shell)):
        link = tarfile.TarInfo(str(at))
        link.type, link.linkname = tarfile.SYMTYPE, str(target)
        tar.addfile(link)
    for name, (mode, owner) in FOLDERS.items():
        entry = tarfile.TarInfo(name)
        entry.type, entry.mode, entry.uid, entry.gid = tarfile.DIRTYPE, mode, owner, owner
        tar.addfile(entry)
