"""Generates memory content that compresses like source code or like machine code.

Content consists of lines, and lines of words. A few of each are frequent and most are rare. Only
integer arithmetic is used, so a seed gives the same bytes on every machine and in every Python.
Changing these bytes makes benchmarks of compression incomparable with earlier ones.
"""

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from agent.guests import Pages, advance_state, splitmix64

_WORD_COUNT = 1 << 12
_LINE_COUNT = 1 << 14
_LINES_PER_BLOCK = 1 << 12


@dataclass(frozen=True, slots=True, kw_only=True)
class Language:
    """What lines are made of. The most frequent letters and templates come first."""

    alphabet: bytes
    word_length_max: int
    templates: tuple[bytes, ...]
    """Lines with `%b` in place of each word."""


SOURCE_CODE = Language(
    alphabet=b"etsrnaiol_cdpfumhgbyvxwkzqj",
    word_length_max=12,
    templates=(
        b"        %b = %b(%b)\n",
        b"        self.%b = %b.%b\n",
        b"    # %b %b %b %b %b %b\n",
        b"        if %b is not %b:\n",
        b"            return %b[%b]\n",
        b"\n    def %b(self, %b, %b):\n",
        b"        for %b in %b.%b():\n",
        b'            raise %b("%b %b %b")\n',
    ),
)

MACHINE_CODE = Language(
    alphabet=bytes(range(256)),
    word_length_max=4,
    templates=(
        b"\x48\x8b%b\x48\x89%b%b",
        b"%b\xe8%b\xff\xff%b",
        b"%b\x00\x00\x00\x00\x00\x00%b\x00\x00\x00\x00\x00\x00",
        b"\x48\x85\xc0\x0f\x84%b\x00\x00%b%b",
    ),
)


class _Draws:
    """Seeded random numbers. Those of `random` and of numpy may change between their releases."""

    def __init__(self, seed: int) -> None:
        self._state = advance_state(0, seed << 32)

    def uniform(self, limit: int, count: int) -> Pages:
        values = splitmix64(self._state, count)
        self._state = advance_state(self._state, count)
        return values % np.uint64(limit)

    def skewed(self, items: Sequence[bytes], count: int) -> list[bytes]:
        """Draw items with a frequency of about 1 / rank, as in Zipf's law."""
        halvings = self.uniform(len(items).bit_length() // 2 + 1, count)
        ranks = self.uniform(len(items), count) >> halvings
        return [items[rank] for rank in ranks.tolist()]


def generate_blocks(language: Language, seed: int) -> Iterator[bytes]:
    """Yield blocks of whole lines without end."""
    draws = _Draws(seed)
    lines = _make_lines(language, _make_words(language, draws), draws)
    while True:
        yield b"".join(draws.skewed(lines, _LINES_PER_BLOCK))


def _make_words(language: Language, draws: _Draws) -> list[bytes]:
    alphabet = [bytes([letter]) for letter in language.alphabet]
    lengths = (draws.uniform(language.word_length_max, _WORD_COUNT) + 1).tolist()
    letters = iter(draws.skewed(alphabet, sum(lengths)))
    return [b"".join(itertools.islice(letters, length)) for length in lengths]


def _make_lines(language: Language, vocabulary: Sequence[bytes], draws: _Draws) -> list[bytes]:
    templates = draws.skewed(language.templates, _LINE_COUNT)
    counts = [template.count(b"%b") for template in templates]
    words = iter(draws.skewed(vocabulary, sum(counts)))
    return [
        template % tuple(itertools.islice(words, count))
        for template, count in zip(templates, counts, strict=True)
    ]
