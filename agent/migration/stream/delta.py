"""Delta encoding of pages against the copy that was last sent.

    counts    offsets   masks    bytes
    u16 each  u16 each  u8 each  one for each bit set in the masks

`counts` gives the number of changed 64-bit words (of 512) in each page, and `offsets` their
indexes. A word's mask gives its changed bytes, lowest first. All numbers are little-endian, like
every supported machine.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from protocol.errors import BadBatch
from protocol.names import PAGE_BYTES
from protocol.units import plural

PAGE_WORDS = PAGE_BYTES // 8
_COUNT = np.dtype("<u2")
_WORD_BYTES = _COUNT.itemsize + 1
"""Overhead per changed word: its offset and its mask."""

_PAGE_SHIFT = PAGE_WORDS.bit_length() - 1
_OFFSET_MASK = PAGE_WORDS - 1
_POPCOUNT = np.unpackbits(np.arange(256, dtype=np.uint8)[:, np.newaxis], axis=1).sum(
    axis=1, dtype=np.uint8
)
"""Population count of each mask value."""


@dataclass(frozen=True, slots=True, eq=False)
class Delta:
    """An encoded delta. `indexes`: the encoded pages, ascending; the others changed too much."""

    indexes: NDArray[np.intp]
    payload: bytes


def encode_delta(
    old: NDArray[np.uint64], new: NDArray[np.uint64], page_bytes_max: int = PAGE_BYTES // 2
) -> Delta:
    """Encode the changes from `old` to `new` for the pages whose delta fits in `page_bytes_max`."""
    differs = old != new
    words = np.count_nonzero(differs, axis=1)
    # Each changed word has at least one changed byte, which rules out some pages cheaply.
    candidates = np.flatnonzero(words * (_WORD_BYTES + 1) + _COUNT.itemsize <= page_bytes_max)
    if len(candidates) < len(new):
        differs, words = differs[candidates], words[candidates]
    where = np.flatnonzero(differs)
    page_index = where >> _PAGE_SHIFT
    flat = (
        where
        if len(candidates) == len(new)
        else (candidates[page_index] << _PAGE_SHIFT) + (where & _OFFSET_MASK)
    )
    after = new.reshape(-1)[flat]
    changed = (after ^ old.reshape(-1)[flat]).view(np.uint8) != 0
    masks = np.packbits(changed, bitorder="little")
    costs = _POPCOUNT[masks] + _WORD_BYTES
    fits = (
        np.bincount(page_index, costs, minlength=len(candidates)) + _COUNT.itemsize
        <= page_bytes_max
    )
    if not fits.all():
        kept = fits[page_index]
        candidates, words = candidates[fits], words[fits]
        where, after, masks = where[kept], after[kept], masks[kept]
        changed = changed[np.repeat(kept, 8)]
    payload = b"".join(
        (
            words.astype(_COUNT).tobytes(),
            (where & _OFFSET_MASK).astype(_COUNT).tobytes(),
            masks.tobytes(),
            after.view(np.uint8)[np.flatnonzero(changed)].tobytes(),
        )
    )
    return Delta(candidates, payload)


def apply_delta(payload: memoryview, pages: NDArray[np.uint64]) -> None:
    """Apply a delta to `pages` in place.

    Raises `BadBatch` and leaves them unchanged if it is invalid.
    """
    counts = np.frombuffer(_head(payload, len(pages) * _COUNT.itemsize), dtype=_COUNT)
    if len(counts) and int(counts.max()) > PAGE_WORDS:
        raise BadBatch(f"delta has {int(counts.max())} changed words in a page of {PAGE_WORDS}")
    changed_words = int(counts.sum(dtype=np.int64))
    rest = payload[counts.nbytes :]
    offsets = np.frombuffer(_head(rest, changed_words * _COUNT.itemsize), dtype=_COUNT)
    rest = rest[offsets.nbytes :]
    masks = np.frombuffer(_head(rest, changed_words), dtype=np.uint8)
    rest = rest[masks.nbytes :]
    if changed_words == 0:
        if len(rest):
            raise BadBatch(f"{plural(len(rest), 'trailing byte')} after the delta")
        return
    if int(offsets.max()) >= PAGE_WORDS:
        raise BadBatch(f"delta changes word {int(offsets.max())} in a page of {PAGE_WORDS}")
    flat = np.repeat(np.arange(len(pages)) * PAGE_WORDS, counts) + offsets
    if bool((flat[1:] <= flat[:-1]).any()):
        raise BadBatch("delta word offsets are not in ascending order")
    if int(masks.min()) == 0:
        raise BadBatch("delta has a changed word with an empty mask")
    if (expected := int(_POPCOUNT[masks].sum(dtype=np.int64))) != len(rest):
        raise BadBatch(
            f"delta masks describe {plural(expected, 'byte')}, but the payload has {len(rest)}"
        )
    changed = np.flatnonzero(np.unpackbits(masks, bitorder="little"))
    flat_pages = pages.reshape(-1)
    words = flat_pages[flat]
    words.view(np.uint8)[changed] = np.frombuffer(rest, dtype=np.uint8)
    flat_pages[flat] = words


def _head(data: memoryview, size_bytes: int) -> memoryview:
    if len(data) < size_bytes:
        raise BadBatch(f"delta is truncated by {plural(size_bytes - len(data), 'byte')}")
    return data[:size_bytes]
