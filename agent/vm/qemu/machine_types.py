"""Which of QEMU's machine types a node offers, and which it prefers.

QEMU deprecates a type three years after its release, and removes it after six. A node prefers the
oldest that is not deprecated, because the most releases can resume a guest that was saved with it.
"""

import re

_TYPE = re.compile(rb"pc-i440fx-(\d+)\.(\d+)")
_OLDEST = (7, 2)
_FIRST_TO_DEPRECATE_OLDEST = (10, 2)

Version = tuple[int, int]


def types_in_listing(listing: bytes) -> tuple[str, ...]:
    """Return the types in the output of `-machine help`, the preferred one first."""
    current: list[Version] = []
    deprecated: list[Version] = []
    for line in listing.splitlines():
        if named := _TYPE.match(line):
            version = int(named[1]), int(named[2])
            (deprecated if b"(deprecated)" in line else current).append(version)
    return _names([*sorted(current), *sorted(deprecated, reverse=True)])


def types_in_program(content: bytes | memoryview) -> tuple[str, ...]:
    """Return the types in QEMU's program file, or none if only its listing can tell."""
    versions = sorted({(int(major), int(minor)) for major, minor in _TYPE.findall(content)})
    return _names(versions) if versions and versions[-1] < _FIRST_TO_DEPRECATE_OLDEST else ()


def _names(versions: list[Version]) -> tuple[str, ...]:
    return tuple(
        f"pc-i440fx-{major}.{minor}" for major, minor in versions if (major, minor) >= _OLDEST
    )
