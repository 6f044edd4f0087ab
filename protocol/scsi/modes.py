"""The caching and control mode pages."""

import struct

from protocol.scsi.commands import ModeSense, PageControl
from protocol.scsi.sense import INVALID_FIELD_IN_CDB, SAVING_NOT_SUPPORTED, IllegalRequest

CACHING, CONTROL, ALL_PAGES, ALL_SUBPAGES = 0x08, 0x0A, 0x3F, 0xFF
WRITE_CACHE = 0x04
TASK_ABORTED_STATUS = 0x40
SUPPORTS_FUA, IS_READ_ONLY = 0x10, 0x80

# Page bodies without code and length. Control: tasks may be reordered; aborted ones get a status.
PAGES = {
    CACHING: bytes([WRITE_CACHE, *bytes(17)]),
    CONTROL: bytes([0, 0x10, 0, TASK_ABORTED_STATUS, 0, 0, 0xFF, 0xFF, 0, 0]),
}


def write_modes(
    command: ModeSense, blocks: int, block_bytes: int, read_only: bool = False
) -> bytes:
    """Encode the MODE SENSE header and the requested pages. No value is changeable."""
    if command.control is PageControl.SAVED:
        raise IllegalRequest(SAVING_NOT_SUPPORTED, "Saved mode pages are not supported.")
    wanted = list(PAGES) if command.page == ALL_PAGES else [command.page]
    known = [page for page in wanted if page in PAGES]
    if not known or command.subpage not in (0, ALL_SUBPAGES):
        raise IllegalRequest(
            INVALID_FIELD_IN_CDB,
            f"Mode page {command.page:02x}h/{command.subpage:02x}h is not supported: expected "
            f"{CACHING:02x}h or {CONTROL:02x}h.",
        )
    body = b"".join(_page(page, command.control) for page in known)
    device = SUPPORTS_FUA | (IS_READ_ONLY if read_only else 0)
    block = b""
    if not command.no_block_descriptors:
        block = struct.pack(">II", min(blocks, 0xFFFFFFFF), block_bytes)
    if command.form == 6:
        return bytes([3 + len(block) + len(body), 0, device, len(block)]) + block + body
    length = 6 + len(block) + len(body)
    return struct.pack(">HBBxxH", length, 0, device, len(block)) + block + body


def _page(page: int, control: PageControl) -> bytes:
    content = PAGES[page]
    if control is PageControl.CHANGEABLE:
        content = bytes(len(content))
    return bytes([page, len(content)]) + content
