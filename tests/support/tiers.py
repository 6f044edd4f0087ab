"""Decides which command runs a test. Each test has one tier, and `--tier` selects some of them."""

import enum
import functools
import itertools
import re
from fnmatch import fnmatchcase
from pathlib import Path

import yaml


class Tier(enum.StrEnum):
    CHECK = "check"
    """`make check`: the rules for the source."""

    BASIC = "basic"
    """`make test`, which needs no system package."""

    EXTENDED = "extended"
    """`make test-extended`."""

    VARIANT = "variant"
    """Only `make test-all`. CI runs another test of the same thing: see `tests/variants.yaml`."""


CHECK_FILES = {"tests/test_rules.py"}

BASIC_LIVE_FILES = {"tests/live/commands/test_cli.py", "tests/live/storage/test_san_lab.py"}
"""The live tests of `make test`: the commands on a real lab, and shared storage."""

COSTLY_FILES = {
    "tests/agent/migration/io/test_dirty_pages.py",
    "tests/agent/migration/io/test_reconnect.py",
    "tests/agent/migration/postcopy/io/test_target.py",
    "tests/agent/storage/vhd/io/test_crashes.py",
    "tests/agent/vm/io/test_disk_attachment.py",
    "tests/coordinator/io/api/test_remedies.py",
    "tests/coordinator/txn/test_large_plans.py",
    "tests/lab/net/links/test_queues.py",
    "tests/lab/verify/recording/test_simulated.py",
    "tests/windows/whatif/test_whatif.py",
    "tests/lab/verify/simulation/test_cluster_isolation.py",
    "tests/lab/verify/test_invariant_ids.py",
    "tests/protocol/test_messages.py",
    "tests/san/io/test_program.py",
    "tests/test_import_cycles.py",
}
"""Files that are extended because their tests add up to many seconds."""

PACKAGE_FIXTURES = {"browser", "etcd"}
"""Fixtures that start the program of a system package."""

ABOUT_ENDINGS = re.compile(r"cancel|time[sd]?_?out|clean(s|ed)?_?up|interrupt")
"""The files and tests of cancellation, timeouts and clean-up."""

basic_test: str | None = None
"""The id of the running test, if that belongs to `make test`."""


@functools.cache
def variants():
    """Return the patterns of the tests that CI leaves out, by file."""
    return yaml.safe_load((Path(__file__).parents[1] / "variants.yaml").read_text())


def matches(name, pattern):
    """Compare a test's name with a pattern in which `*` and `?` are the only wildcards."""
    return fnmatchcase(name, pattern.removeprefix("!").replace("[", "[[]"))


def is_variant(name, patterns):
    """As in .gitignore, the last matching pattern decides, and one with `!` is an exception."""
    matching = [pattern for pattern in patterns if matches(name, pattern)]
    return bool(matching) and not matching[-1].startswith("!")


def unused_patterns(items):
    """Return the patterns that match nothing in their file, if that is among the collected ones.

    After a rename, such an exception would silently take a test out of CI.
    """
    names = {}
    for item in items:
        names.setdefault(file_of(item), []).append(item.name)
    return [
        f"{file}: {pattern}"
        for file in names
        for pattern in variants().get(file, ())
        if not any(matches(name, pattern) for name in names[file])
    ]


def file_of(item):
    return item.nodeid.partition("::")[0]


def uses_real_io(item):
    return "io" in Path(file_of(item)).parts or item.get_closest_marker("live") is not None


def sample(items, step):
    """Return the tests with real processes or I/O, those that `ABOUT_ENDINGS` matches, and every
    `step`-th of each file's others.

    The first two are where versions of Python differ most. The choice is the same in every run.
    """
    counters = {}
    return [
        item
        for item in items
        if uses_real_io(item)
        or ABOUT_ENDINGS.search(item.nodeid.partition("[")[0])
        or next(counters.setdefault(file_of(item), itertools.count())) % step == 0
    ]


def tier_of_file(file):
    """Return the tier of the file's tests, apart from those that have a reason for a later one."""
    if file in CHECK_FILES:
        return Tier.CHECK
    is_live = "live" in Path(file).parts and file not in BASIC_LIVE_FILES
    return Tier.EXTENDED if is_live or file in COSTLY_FILES else Tier.BASIC


def tier_of(item):
    file = file_of(item)
    if is_variant(item.name, variants().get(file, ())):
        return Tier.VARIANT
    if (tier := tier_of_file(file)) is not Tier.BASIC:
        return tier
    marks = {mark.name for mark in item.iter_markers()}
    is_slow = "slow" in marks and file not in BASIC_LIVE_FILES
    needs_package = "needs_package" in marks or PACKAGE_FIXTURES & set(item.fixturenames)
    return Tier.EXTENDED if is_slow or needs_package else Tier.BASIC
