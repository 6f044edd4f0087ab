"""Copying a user's disk image to a new disk."""

import pytest

from agent.storage.vhd.footer import build_footer
from agent.vm.io.disk_image import CHUNK_BYTES, copy_image
from agent.vm.io.local_folder import LocalFolder
from protocol.errors import Refused
from protocol.names import NO_VOLUME

SIZE = 3 * CHUNK_BYTES
CONTENT = b"first".ljust(2 * CHUNK_BYTES, b"\0") + b"last".ljust(512, b"\0")


@pytest.fixture
async def disk(tmp_path):
    folder = LocalFolder(tmp_path)
    await folder.make_vhd(NO_VOLUME, "/disk.vhd", SIZE)
    opened = await folder.open_vhd(NO_VOLUME, "/disk.vhd", "vm", 1)
    yield opened
    await opened.close()


async def copy(tmp_path, disk, content):
    (tmp_path / "image").write_bytes(content)
    await copy_image(str(tmp_path / "image"), disk)
    return (tmp_path / "disk.vhd").read_bytes()[:SIZE]


@pytest.mark.parametrize(
    "image",
    [CONTENT, CONTENT.rstrip(b"\0"), CONTENT + build_footer(len(CONTENT), bytes(16), 0)],
    ids=["raw", "partial sector", "fixed VHD"],
)
async def test_image_is_copied(tmp_path, disk, image):
    assert await copy(tmp_path, disk, image) == CONTENT.ljust(SIZE, b"\0")


async def test_leftovers_of_an_interrupted_copy_are_replaced(tmp_path, disk):
    await disk.write(CHUNK_BYTES, [memoryview(b"x" * 512)])

    assert await copy(tmp_path, disk, CONTENT) == CONTENT.ljust(SIZE, b"\0")


async def test_disk_with_content_is_never_overwritten(tmp_path, disk):
    await disk.write(0, [memoryview(b"x" * 512)])

    assert await copy(tmp_path, disk, CONTENT) == (b"x" * 512).ljust(SIZE, b"\0")


async def test_image_that_has_outgrown_the_disk_is_refused(tmp_path, disk):
    with pytest.raises(Refused, match=str(SIZE + 1)):
        await copy(tmp_path, disk, bytes(SIZE + 1))


async def test_holes_are_not_read(tmp_path, disk):
    with (tmp_path / "image").open("wb") as file:
        file.write(b"first")
        file.truncate(SIZE)
    copied = []

    await copy_image(str(tmp_path / "image"), disk, lambda done, total: copied.append(total))

    assert copied == [CHUNK_BYTES]
