import random

import pytest

from agent.storage.csvfs.allocation import FreeSpace
from agent.storage.csvfs.extents import Extent, total_blocks
from agent.storage.errors import Damaged, VolumeFull

WHOLE = Extent(10, 100)


def blocks(extents: tuple[Extent, ...]) -> set[int]:
    return {block for extent in extents for block in range(extent.start, extent.end)}


def test_random_allocate_and_release_match_set_model() -> None:
    chance = random.Random(7)
    free, obvious = FreeSpace(WHOLE), set(range(10, 110))
    held: list[tuple[Extent, ...]] = []
    for _ in range(3000):
        if held and chance.random() < 0.5:
            back = held.pop(chance.randrange(len(held)))
            free.release(back)
            obvious |= blocks(back)
        else:
            wanted = chance.randrange(1, 30)
            if wanted > len(obvious):
                with pytest.raises(VolumeFull):
                    free.choose(wanted)
                continue
            taken = free.choose(wanted, chance.choice([None, 10, 50]))
            free.allocate(taken)
            assert total_blocks(taken) == wanted
            assert blocks(taken) <= obvious
            obvious -= blocks(taken)
            held.append(taken)
        assert blocks(free.extents()) == obvious
        assert free.blocks == len(obvious)
        again = FreeSpace(WHOLE, [extent for extents in held for extent in extents])
        assert again.extents() == free.extents()


def test_a_file_grows_in_place_if_the_blocks_behind_it_are_free() -> None:
    free = FreeSpace(WHOLE, [Extent(10, 5), Extent(30, 5)])

    assert free.choose(5, after=15) == (Extent(15, 5),)
    assert free.choose(50, after=15) == (Extent(35, 50),)


def test_allocating_non_free_blocks_raises_damaged() -> None:
    free = FreeSpace(WHOLE, [Extent(20, 5)])

    for wrong in (Extent(20, 1), Extent(18, 4), Extent(5, 6), Extent(109, 2)):
        with pytest.raises(Damaged, match="not free"):
            free.allocate([wrong])


def test_double_free_raises_assertion_error() -> None:
    with pytest.raises(AssertionError, match="double free"):
        FreeSpace(WHOLE).release([Extent(20, 1)])


def test_extents_outside_of_the_disk_make_nothing_free() -> None:
    assert FreeSpace(Extent(10, 10), [Extent(12, 2), Extent(40, 2), Extent(60, 2)]).blocks == 8


def test_files_that_grow_by_turns_stay_contiguous() -> None:
    free, ends, jumps = FreeSpace(Extent(2, 1 << 20)), [1, 2], 0
    for step in range(200):
        (extent,) = free.choose(513, after=ends[step % 2])
        free.allocate([extent])
        jumps += extent.start != ends[step % 2]
        ends[step % 2] = extent.end

    assert jumps == 1


def test_exclude_takes_the_free_parts_of_an_extent_that_spans_several_runs() -> None:
    free = FreeSpace(Extent(0, 50), used=[Extent(10, 10), Extent(30, 10)])

    free.exclude([Extent(10, 10), Extent(5, 40)])

    assert free.extents() == (Extent(0, 5), Extent(45, 5))
