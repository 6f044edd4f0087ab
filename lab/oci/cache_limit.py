"""Keeps the cache of converted images within its limit, by removing the least recently used."""

import contextlib
import os
import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from lab.oci.tree import BadImage
from protocol.container_image import DISK_FILE
from protocol.io.image_claims import CLAIMS_FOLDER
from protocol.io.user_cache import locked
from protocol.units import format_size, parse_size

VARIABLE = "HVLAB_CONTAINER_IMAGES_MAX"
DEFAULT_LIMIT = "10GiB"
GRACE_S = 3600.0
"""An image is kept for this long after each use, since its VM may be about to be created."""

IMAGE_NAME = re.compile(r"([0-9a-f]{32})-\d+")
"""That of a converted image's folder: its digest, and the version of the conversion."""


def read_limit_bytes() -> int:
    try:
        return parse_size(os.environ.get(VARIABLE) or DEFAULT_LIMIT)
    except ValueError as error:
        raise BadImage(f"{VARIABLE}: {error}") from None


def mark_used(image: Path) -> None:
    with contextlib.suppress(OSError):
        os.utime(image / CLAIMS_FOLDER)


def trim_cache(cache: Path, limit_bytes: int, note: Callable[[str], None]) -> None:
    """Remove only images that no VM needs. See `protocol/io/image_claims.py`."""
    sizes = {}
    for image in cache.iterdir():
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            if IMAGE_NAME.fullmatch(image.name):
                sizes[image] = (image / DISK_FILE).stat().st_blocks * 512
    total_bytes = sum(sizes.values())
    for image in sorted(sizes, key=_needed_until):
        if total_bytes <= limit_bytes:
            return
        with locked(image):
            if _needed_until(image) < time.time():
                shutil.rmtree(image, ignore_errors=True)
                total_bytes -= sizes[image]
    if total_bytes > limit_bytes:
        note(
            f"the images in {cache} take {format_size(total_bytes)}, which is above {VARIABLE}, "
            "but VMs may still need them. Once those have run, you can delete that folder"
        )


def _needed_until(image: Path) -> float:
    claims = image / CLAIMS_FOLDER
    with contextlib.suppress(OSError):
        if not any(claims.iterdir()):
            return claims.stat().st_mtime + GRACE_S
    return float("inf")
