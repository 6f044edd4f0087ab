"""The image where no registry is reached: this machine's own Python, packages and libraries.

It takes seconds, since nothing is fetched or built, and the programs in it are called as in the
image of the Dockerfile. What is in it is what `hvlab` here runs with.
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
from pathlib import Path

from hvlab._root import PACKAGES
from lab.containers.docker import HAS, ROOT, said
from lab.errors import LabError

HOME = Path("/opt/hvlab")
"""As in the Dockerfile."""

OTHERS = ("etcd", "prometheus")
PROGRAMS = ("grep", "install", "openssl", *OTHERS)
"""What containers call besides Python, as far as it is here."""

BIN = Path("/usr/local/bin")
"""Where they find it, wherever it is here."""

SETTINGS = ("/etc/ld.so.cache", "/usr/lib/ssl/openssl.cnf", "/etc/ssl/openssl.cnf")
LEFT_OUT = re.compile("tests?|idlelib|tkinter|turtledemo|ensurepip|(site|dist)-packages|config-.*")
"""Folders that no program needs."""

USER_ID = 10001
USERS = (
    f"root:x:0:0::/root:/sbin/nologin\nhvlab:x:{USER_ID}:{USER_ID}::/nonexistent:/sbin/nologin\n"
)
FOLDERS = {
    "tmp": (0o1777, 0),
    "prometheus": (0o700, USER_ID),
    "var/lib/hvlab": (0o700, USER_ID),
    "var/lib/hvlab/witness": (0o700, USER_ID),
}
"""Volumes begin as what lies here: with a mode and whose it is."""

CHANGES = (
    *("USER hvlab", "ENV PYTHONUNBUFFERED=1 PATH=/usr/local/bin"),
    *('ENTRYPOINT ["/opt/hvlab/bin/python", "-m"]', 'CMD ["agent", "--help"]'),
)


def make(tag: str, distributions: Iterable[str], labels: Mapping[str, str]) -> None:
    """Give the engine an image `tag` with these packages and the programs of this checkout."""
    python = Path(sys.executable).resolve()
    stdlib, site = Path(sysconfig.get_path("stdlib")), Path(sysconfig.get_path("purelib"))
    inside = HOME / "lib" / stdlib.name / "site-packages"
    files = {path: path for path in (python, *_below(stdlib))}
    files |= {Path(at): BIN / name for name in PROGRAMS if (at := shutil.which(name))}
    files |= {path: inside / path.relative_to(site) for path in _installed(site, distributions)}
    files |= {path: path for path in _libraries(files) if site not in path.resolve().parents}
    files |= {path: path for path in map(Path, SETTINGS) if path.exists()}
    others = " ".join(name for name in OTHERS if shutil.which(name))
    told = [f'LABEL {name}="{value}"' for name, value in {HAS: others, **labels}.items()]
    changes = [word for change in (*CHANGES, *told) for word in ("--change", change)]
    with (
        tempfile.TemporaryDirectory(prefix="hvlab-image-") as folder,
        tempfile.TemporaryFile() as out,
    ):
        files |= {path: inside / path.relative_to(folder) for path in _ours(Path(folder))}
        with tarfile.open(fileobj=out, mode="w") as tar:
            for path, name in files.items():
                _add(tar, path, name)
            _add_rest(tar, python)
        out.seek(0)
        said(["docker", "import", *changes, "-", tag], stdin=out)


def _below(folder: Path) -> Iterator[Path]:
    for here, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not LEFT_OUT.fullmatch(name)]
        yield from (Path(here, name) for name in names)


def _installed(site: Path, distributions: Iterable[str]) -> Iterator[Path]:
    """The files of packages that lie where Python finds them, and not what else they brought."""
    for name in distributions:
        for entry in importlib.metadata.files(name) or ():
            path = site / entry
            mere = any(part == ".." or LEFT_OUT.fullmatch(part) for part in entry.parts)
            if not mere and path.is_file():
                yield path


def _ours(folder: Path) -> Iterator[Path]:
    """A copy of this checkout's packages, compiled once for all containers."""
    for package in PACKAGES:
        shutil.copytree(
            ROOT / package, folder / package, ignore=shutil.ignore_patterns("__pycache__")
        )
    compiling = ("-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash")
    said([sys.executable, *compiling, str(folder)])
    return _below(folder)


def _libraries(files: Iterable[Path]) -> set[Path]:
    """What the loader takes from this machine for them."""
    linked = [str(path) for path in files if _is_linked(path)]
    found = subprocess.run(["ldd", *linked], capture_output=True, text=True, check=False).stdout
    paths = re.findall(r"(?:=> |^\t)(/\S+) \(0x", found, re.MULTILINE)
    if not paths:
        raise LabError("ldd does not say which libraries Python needs: install libc-bin")
    return {Path(path) for path in paths} - set(files)


def _is_linked(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def _add(tar: tarfile.TarFile, path: Path, name: Path) -> None:
    """The file itself, also where there is a link to it, for everybody to read."""
    info = tar.gettarinfo(str(path.resolve()), str(name))
    info.uid = info.gid = 0
    info.mode = 0o755 if info.mode & 0o100 else 0o644
    info.type = tarfile.REGTYPE
    info.size = path.stat().st_size
    with path.open("rb") as file:
        tar.addfile(info, file)


def _add_rest(tar: tarfile.TarFile, python: Path) -> None:
    """The environment of the programs, their user, and empty folders."""
    texts = {
        HOME / "pyvenv.cfg": f"home = {python.parent}\ninclude-system-site-packages = false\n",
        Path("/etc/passwd"): USERS,
        Path("/etc/group"): f"root:x:0:\nhvlab:x:{USER_ID}:\n",
    }
    for path, text in texts.items():
        info = tarfile.TarInfo(str(path))
        info.size = len(text)
        tar.addfile(info, io.BytesIO(text.encode()))
    link = tarfile.TarInfo(str(HOME / "bin/python"))
    link.type, link.linkname = tarfile.SYMTYPE, str(python)
    tar.addfile(link)
    for name, (mode, owner) in FOLDERS.items():
        made = tarfile.TarInfo(name)
        made.type, made.mode, made.uid, made.gid = tarfile.DIRTYPE, mode, owner, owner
        tar.addfile(made)
