"""Finds the image, and builds it on first use. `python -m` this module to print its folder.

An image is a folder with `kernel`, `initrd` and `image.json`. It appears complete or not at all.
"""

import hashlib
import json
import os
import shutil
import signal
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from linux_image import recipe
from linux_image.io.scripts import read_scripts
from linux_image.recipe import ImageError
from protocol.io.os_errors import in_words
from protocol.io.user_cache import NoCache, cache_folder, locked

VARIABLE = "HVLAB_LINUX_IMAGE"
KERNEL, INITRD, MANIFEST = "kernel", "initrd", "image.json"
SCRATCH = "hvlab-build.tmp"
"""The build's folder inside the image's, so that the next build removes what a killed one left."""

INTERRUPTED = "the build of the Linux guest image was interrupted: run hvlab image build again"

Note = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class LinuxImage:
    """A built image. `append` holds its kernel options, and `digest` identifies its content."""

    folder: Path
    append: str
    digest: str
    packages: Mapping[str, str]

    @property
    def kernel(self) -> Path:
        return self.folder / KERNEL

    @property
    def initrd(self) -> Path:
        return self.folder / INITRD


def print_note(text: str) -> None:
    print(f"hvlab: {text}", file=sys.stderr, flush=True)


def image_folder(environ: Mapping[str, str] = os.environ) -> Path:
    """Return $HVLAB_LINUX_IMAGE, or the cache's folder for this version of the recipe."""
    if named := environ.get(VARIABLE):
        return Path(os.path.expanduser(named)).absolute()  # noqa: PTH111 - Path's may raise
    content = (
        *(recipe.KERNEL_PACKAGE, recipe.PACKAGES, recipe.PROGRAMS, recipe.EXTRA_LIBRARIES),
        *(
            recipe.MODULES,
            recipe.DVD_MODULES,
            recipe.PROGRAM_MODULES,
            recipe.BOOT_OPTIONS,
            recipe.FOLDERS,
            recipe.TEXT_FILES,
        ),
        *(read_scripts(), recipe.LINKS),
    )
    version = hashlib.sha256(repr(content).encode()).hexdigest()[:12]
    try:
        return cache_folder(environ) / "linux-image" / version
    except NoCache as error:
        raise ImageError(error.message) from None


def find_image(environ: Mapping[str, str] = os.environ) -> LinuxImage | None:
    """Return the image, or None if it has not been built. Raises ImageError if it is damaged."""
    return read_image(image_folder(environ))


def require_image(environ: Mapping[str, str] = os.environ, note: Note = print_note) -> LinuxImage:
    """Return the image, after building it if there is none. Raises ImageError."""
    return find_image(environ) or build_image(image_folder(environ), note)


def read_image(folder: Path) -> LinuxImage | None:
    try:
        manifest = json.loads((folder / MANIFEST).read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, ValueError) as error:
        raise _damaged(folder, f"{MANIFEST}: {in_words(error)}") from None
    try:
        for name in (KERNEL, INITRD):
            if (folder / name).stat().st_size != manifest["bytes"][name]:
                raise _damaged(folder, f"{name} has the wrong size")
        packages = dict(manifest["packages"])
        return LinuxImage(folder, str(manifest["append"]), str(manifest["digest"]), packages)
    except OSError as error:
        raise _damaged(folder, f"{error.filename}: {error.strerror}") from None
    except (KeyError, TypeError, ValueError):
        raise _damaged(folder, f"{MANIFEST} is incomplete") from None


def _damaged(folder: Path, reason: str) -> ImageError:
    return ImageError(
        f"the Linux guest image in {folder} is damaged ({reason}): run hvlab image build --force"
    )


def build_image(folder: Path, note: Note = print_note, *, force: bool = False) -> LinuxImage:
    """Build the image in `folder`, unless it is there already and `force` is false."""
    if not force and (image := read_image(folder)):
        return image  # without the lock, because the folder may be read-only
    try:
        folder.mkdir(parents=True, exist_ok=True)
        with locked(folder / "build"):
            if not force and (image := read_image(folder)):
                return image
            if not (folder / MANIFEST).exists():
                _refuse_foreign_files(folder)
            note(f"building the Linux guest image in {folder} (once; about 50 MB to download)")
            shutil.rmtree(folder / SCRATCH, ignore_errors=True)
            try:
                (folder / SCRATCH).mkdir()
                _build(folder, folder / SCRATCH)
            finally:
                shutil.rmtree(folder / SCRATCH, ignore_errors=True)
            image = read_image(folder)
    except OSError as error:
        raise ImageError(
            f"cannot build the Linux guest image in {folder} ({error.strerror}): "
            f"name a writable folder with 300 MB of free space in {VARIABLE}"
        ) from None
    assert image is not None
    return image


def _refuse_foreign_files(folder: Path) -> None:
    """Refuse to overwrite a `kernel` or `initrd` that is not from an interrupted build."""
    for name in (KERNEL, INITRD):
        if (folder / name).exists() and not (folder / f"{MANIFEST}.new").exists():
            raise ImageError(
                f"{folder / name} exists, but is not part of an hvlab image: choose another folder"
            )


def _build(folder: Path, scratch: Path) -> None:
    # Imported here, because every agent imports this module and few build an image.
    from linux_image.io.build import make_initrd, make_kernel
    from linux_image.io.packages import unpack_packages

    tree, packages = unpack_packages(scratch)
    files = {KERNEL: make_kernel(tree), INITRD: make_initrd(tree)}
    manifest = {
        "append": recipe.BOOT_OPTIONS,
        "digest": hashlib.sha256(files[KERNEL] + files[INITRD]).hexdigest(),
        "bytes": {name: len(content) for name, content in files.items()},
        "packages": packages,
    }
    files[MANIFEST] = json.dumps(manifest, indent=1).encode()
    for name, content in files.items():
        with (scratch / name).open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    pending = (scratch / MANIFEST).replace(folder / f"{MANIFEST}.new")
    (folder / MANIFEST).unlink(missing_ok=True)
    for name in (KERNEL, INITRD):  # by renaming, since a running QEMU has the old files mapped
        (scratch / name).replace(folder / name)
    pending.replace(folder / MANIFEST)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        print(build_image(Path(sys.argv[1]).absolute() if sys.argv[1:] else image_folder()).folder)
    except ImageError as error:
        sys.exit(f"hvlab: {error}")
    except KeyboardInterrupt:
        sys.exit(f"hvlab: {INTERRUPTED}")
