"""Splitting content into parts, and reassembling it only from all parts in order."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.chunks import CONTENT_BYTES_MAX, PART_BYTES, PARTS_MAX, Reassembler, split_content
from protocol.schema import BYTES_MAX


def put(pieces: tuple[bytes, ...], it: Reassembler[str], name: str = "x") -> list[bytes | None]:
    return [it.add(name, part, len(pieces), piece) for part, piece in enumerate(pieces)]


@pytest.mark.parametrize("size", [1, PART_BYTES, PART_BYTES + 1, CONTENT_BYTES_MAX])
def test_split_content_is_reassembled_on_last_part(size: int) -> None:
    content = bytes(n % 251 for n in range(1000)) * (size // 1000 + 1)
    pieces = split_content(content[:size])

    *before, whole = put(pieces, Reassembler())

    assert whole == content[:size]
    assert before == [None] * len(before)
    assert all(len(piece) <= BYTES_MAX for piece in pieces)
    assert len(pieces) <= PARTS_MAX


def test_oversized_content_is_refused() -> None:
    with pytest.raises(ValueError, match="exceeds the limit"):
        split_content(b"x" * (CONTENT_BYTES_MAX + 1))


PIECES = split_content(b"a" * PART_BYTES + b"b" * PART_BYTES + b"c")


@given(order=st.lists(st.integers(0, 2), max_size=12))
def test_lost_duplicate_or_reordered_parts_never_give_wrong_content(order: list[int]) -> None:
    it: Reassembler[str] = Reassembler()
    for at, part in enumerate(order):
        whole = it.add("x", part, 3, PIECES[part])
        assert whole is None or (order[at - 2 : at + 1] == [0, 1, 2] and whole == b"".join(PIECES))


def test_parts_of_two_contents_do_not_mix() -> None:
    it: Reassembler[str] = Reassembler()
    it.add("x", 0, 2, b"1")

    assert it.add("y", 1, 2, b"2") is None
    assert it.add("x", 1, 2, b"2") is None, "it was given up"
    assert put((b"1", b"2"), it)[-1] == b"12"


@pytest.mark.parametrize(
    ("part", "parts", "piece"),
    [(0, 0, b"x"), (0, -1, b"x"), (0, PARTS_MAX + 1, b"x"), (-1, 1, b"x"), (0, 1, b""),
     (0, 1, b"x" * (PART_BYTES + 1)), (2**62, 2**62 + 1, b"x")],
)  # fmt: skip
def test_invalid_part_number_or_size_is_ignored(part: int, parts: int, piece: bytes) -> None:
    assert Reassembler[str]().add("x", part, parts, piece) is None
