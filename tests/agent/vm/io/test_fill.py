"""Benchmarks can only be compared if a guest's memory is the same wherever they run."""

import hashlib
from contextlib import closing

import pytest
import zstandard

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from protocol.names import PAGE_BYTES, Fill

DIGESTS = {
    Fill.RANDOM: "eb0af17d022b8257",
    Fill.TEXT: "ead371fc847c360f",
    Fill.FILES: "2c975cb2712a3fe1",
}


def content_of(fill, size_bytes=17 << 20):
    with closing(VmMemory.create("filled", size_bytes)) as memory:
        list(fill_memory(memory, fill, seed=1))
        return bytes(memory.view)


@pytest.mark.parametrize("fill", DIGESTS)
def test_content_is_the_same_on_every_machine_and_no_page_repeats(fill):
    content = content_of(fill)

    pages = [content[start : start + PAGE_BYTES] for start in range(0, len(content), PAGE_BYTES)]
    assert hashlib.sha256(content).hexdigest().startswith(DIGESTS[fill])
    assert len(set(pages)) == len(pages)


def test_text_compresses_to_a_quarter_as_source_code_does():
    batch = content_of(Fill.TEXT, 256 << 10)

    assert len(zstandard.compress(batch, 1)) / len(batch) == pytest.approx(0.25, abs=0.03)
