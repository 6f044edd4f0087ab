from types import SimpleNamespace

import pytest

from protocol.io.packages import ROOT
from tests.support import tiers
from tests.support.tiers import Tier


def item(file, *marks):
    return SimpleNamespace(
        nodeid=f"{file}::test_new", name="test_new", fixturenames=(), iter_markers=lambda: marks
    )


def test_listed_files_exist():
    listed = {*tiers.CHECK_FILES, *tiers.BASIC_LIVE_FILES, *tiers.COSTLY_FILES, *tiers.variants()}

    assert [file for file in listed if not (ROOT / file).is_file()] == []


def test_slow_and_live_tests_are_extended_unless_their_file_is_basic():
    slow = pytest.mark.slow

    assert tiers.tier_of(item("tests/live/access/test_tls.py")) is Tier.EXTENDED
    assert tiers.tier_of(item("tests/test_seeds.py", slow)) is Tier.EXTENDED
    assert tiers.tier_of(item("tests/test_seeds.py")) is Tier.BASIC
    assert tiers.tier_of(item("tests/live/commands/test_cli.py", slow)) is Tier.BASIC


def test_exception_keeps_one_variant_in_ci():
    patterns = ["test_a[*]", "!test_a[netns]"]

    assert tiers.is_variant("test_a[loopback]", patterns)
    assert not tiers.is_variant("test_a[netns]", patterns)
    assert not tiers.is_variant("test_b", patterns)


def test_pattern_of_a_renamed_test_is_reported():
    file = "tests/test_seeds.py"

    assert len(tiers.unused_patterns([item(file)])) == len(tiers.variants()[file])


def test_sample_has_every_live_test_and_a_share_of_each_files_others():
    def items_of(file, live=None):
        return [
            SimpleNamespace(nodeid=f"{file}::{number}", get_closest_marker=lambda _name: live)
            for number in range(4)
        ]

    pure = [*items_of("tests/test_a.py"), *items_of("tests/test_b.py")]
    real = [*items_of("tests/io/test_c.py"), *items_of("tests/test_d.py", pytest.mark.live)]

    assert tiers.sample([*pure, *real], 3) == [pure[0], pure[3], pure[4], pure[7], *real]


def test_sample_has_every_test_of_cancellation_timeouts_and_clean_up():
    names = ("first", "cancelled_wait", "other[timeout]", "call_times_out", "clean_up")
    items = [
        SimpleNamespace(nodeid=f"tests/test_a.py::test_{name}", get_closest_marker=lambda _: None)
        for name in names
    ]

    assert tiers.sample(items, 10) == [items[0], items[1], items[3], items[4]]
