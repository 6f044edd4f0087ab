"""Converts a saved container image to a disk, once. The result appears complete or not at all."""

import contextlib
import json
import os
import shlex
import shutil
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import IO

from cli.docker_commands import FOLDER_VARIABLE
from lab.oci.archive import DAMAGE, SAVE_AGAIN, Archive, SavedImage
from lab.oci.cache_limit import IMAGE_NAME, mark_used, read_limit_bytes, trim_cache
from lab.oci.config import describe
from lab.oci.ext4 import write_file_system
from lab.oci.layers import CHUNK_BYTES, IMAGE_BYTES_MAX, UnpackedLayers
from lab.oci.tree import BadImage
from linux_image.io.cache import Note, print_note
from protocol.container_image import DESCRIPTION_FILE, DISK_FILE, ContainerImage
from protocol.io.compressed import decompressed
from protocol.io.image_claims import CLAIMS_FOLDER
from protocol.io.os_errors import in_words
from protocol.io.user_cache import NoCache, cache_folder, locked
from protocol.records import to_plain
from protocol.units import exact_size, format_size

VARIABLE = "HVLAB_CONTAINER_IMAGES"
STANDARD_INPUT = "-"
VERSION = 1
"""Part of a converted image's name. Raise it when the same image would be converted differently."""

PROGRESS_INTERVAL_S = 2.0


def images_folder() -> Path:
    if named := os.environ.get(VARIABLE):
        return Path(named).absolute()
    if shared := os.environ.get(FOLDER_VARIABLE):  # in a Compose lab, every container has it
        return Path(shared) / "container-images"
    return cache_folder(os.environ) / "container-images"


def convert(path: str, note: Note = print_note) -> Path:
    """Return the folder of the converted image, which `path` may be already. Raises `BadImage`."""
    with _explained(path):
        if _is_converted(Path(path)):
            mark_used(Path(path))
            return Path(path).absolute()
        limit_bytes = read_limit_bytes()
        with _open_archive(path) as archive:
            image = archive.find_image()
            folder = images_folder() / f"{image.digest[:32]}-{VERSION}"
            with locked(folder):
                if not _is_converted(folder):
                    note(f"converting {image.name} to a disk in {folder} (once)")
                    _build(archive, image, folder, note)
                mark_used(folder)
            trim_cache(folder.parent, limit_bytes, note)
            return folder


def is_source_of(path: str, disk: str) -> bool:
    """Return False if the converted image that had `disk` is another. Raises `BadImage`."""
    named = IMAGE_NAME.fullmatch(Path(disk).parent.name)
    if named is None or not Path(path).is_file():
        return True
    with _explained(path), _open_archive(path) as archive:
        return archive.find_image().digest.startswith(named[1])


def exposed_ports(path: str) -> tuple[int, ...]:
    """Return the TCP ports of a saved image, without converting it. Raises `BadImage`."""
    with _explained(path), _open_archive(path) as archive:
        return archive.find_image().config.execution.tcp_ports


def _is_converted(folder: Path) -> bool:
    return (folder / DESCRIPTION_FILE).is_file() and (folder / DISK_FILE).is_file()


@contextlib.contextmanager
def _explained(path: str) -> Iterator[None]:
    subject = "the container image" + ("" if path == STANDARD_INPUT else f" {path}")
    try:
        yield
    except (BadImage, NoCache) as error:
        raise BadImage(f"cannot use {subject}: {error.message}") from None
    except (*DAMAGE, OSError) as error:
        if isinstance(error, OSError) and error.errno:
            raise BadImage(
                f"cannot convert {subject} ({error.strerror}): name a writable folder with room "
                f"for three times its size in {VARIABLE}"
            ) from None
        raise BadImage(
            f"{subject} is truncated, damaged or no tar file ({in_words(error)}): {SAVE_AGAIN}"
        ) from None


@contextlib.contextmanager
def _open_archive(path: str) -> Iterator[Archive]:
    with contextlib.ExitStack() as opened:
        file = sys.stdin.buffer if path == STANDARD_INPUT else opened.enter_context(_open(path))
        if not file.seekable():
            file = opened.enter_context(_seekable_copy(file))
        if (plain := decompressed(file)) is not file:
            file = opened.enter_context(_seekable_copy(plain))
        yield Archive(opened.enter_context(tarfile.open(fileobj=file, mode="r:")))


def _open(path: str) -> IO[bytes]:
    try:
        return Path(path).open("rb")
    except FileNotFoundError:
        name = Path(path).name
        image = shlex.quote(name) if ":" in name else "IMAGE"
        raise BadImage(
            "there is no such file, and hvlab pulls no images: name the file that "
            f"docker save -o image.tar {image} writes"
        ) from None
    except PermissionError:
        raise BadImage(
            f"hvlab runs as user {os.getuid()}, who may not read it: run chmod a+r on it, on the "
            "host if the lab is in containers"
        ) from None
    except OSError as error:
        raise BadImage(f"{error.strerror}: name a readable file of docker save") from None


@contextlib.contextmanager
def _seekable_copy(source: IO[bytes]) -> Iterator[IO[bytes]]:
    folder = images_folder()  # /tmp may be in memory
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryFile(dir=folder) as copy:
        while chunk := source.read(CHUNK_BYTES):
            copy.write(chunk)
            if copy.tell() > IMAGE_BYTES_MAX:
                raise BadImage(f"it has more than {exact_size(IMAGE_BYTES_MAX)}: make it smaller")
        copy.seek(0)
        yield copy


def _build(archive: Archive, image: SavedImage, folder: Path, note: Note) -> None:
    scratch = folder.with_name(f"{folder.name}.tmp")
    shutil.rmtree(scratch, ignore_errors=True)  # of a conversion that was killed
    try:
        result = scratch / "result"
        data = scratch / "data"
        for new in (scratch, result, data):
            new.mkdir(mode=0o700)  # an image may hold secrets
        layers = UnpackedLayers(data)
        try:
            description = _unpack(archive, image, layers, note)
        except BadImage as error:
            raise BadImage(f"{error.message}: change the image, and save it again") from None
        note(f"{image.name}: writing the file system")
        write_file_system(layers, scratch, result / DISK_FILE)
        (result / DESCRIPTION_FILE).write_text(json.dumps(to_plain(description)))
        for path in result.iterdir():
            path.chmod(0o600)
            with path.open("rb") as file:
                os.fsync(file.fileno())
        (result / CLAIMS_FOLDER).mkdir(mode=0o700)
        shutil.rmtree(folder, ignore_errors=True)  # one of its files was deleted
        result.rename(folder)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def _unpack(
    archive: Archive, image: SavedImage, layers: UnpackedLayers, note: Note
) -> ContainerImage:
    noted_at = time.monotonic()

    def show_progress(layer: IO[bytes], size: int) -> None:
        nonlocal noted_at
        if time.monotonic() >= noted_at + PROGRESS_INTERVAL_S:
            noted_at = time.monotonic()
            place = f"layer {layers.tree.layer} of {len(image.layers)}"
            note(f"{image.name}: {place}, {format_size(layer.tell())} of {format_size(size)}")

    for path, digest in zip(image.layers, image.config.rootfs.diff_ids or (), strict=True):
        with archive.open(path) as layer:
            size = layer.seek(0, os.SEEK_END)
            layer.seek(0)
            layers.apply(layer, digest, partial(show_progress, layer, size))
    execution = image.config.execution
    for path in (execution.folder or "", *(execution.volumes or ())):
        layers.tree.make_folder(path)
    passwd = layers.read_text("/etc/passwd")
    return describe(image.name, execution, passwd=passwd, group=layers.read_text("/etc/group"))
