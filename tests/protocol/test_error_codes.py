"""The table of error codes, and that the source uses exactly what it declares.

That a refusal has a declared code is left to mypy.
"""

import ast
import enum
import functools
import re
from pathlib import Path

import pytest

from protocol.error_codes import (
    NODE_STATE_CODES,
    OTHER_STATUSES,
    ErrorCode,
    clears_by_itself,
    find_code,
)
from protocol.windows.errors import Win32

ROOT = Path(__file__).parents[2]


@functools.cache
def sources():
    folders = (ROOT / "coordinator", ROOT / "lab/verify/scenarios", ROOT / "windows/whatif")
    return [path.read_text() for folder in folders for path in folder.rglob("*.py")]


def codes_in(text):
    return {ErrorCode[name] for name in re.findall(r"ErrorCode\.(\w+)", text)}


def other_statuses_in(text):
    """Yield the code and the status of each call that names an `other_status`."""
    for node in ast.walk(ast.parse(text)):
        for keyword in getattr(node, "keywords", ()):
            if keyword.arg == "other_status":
                for status in re.findall(r"\d{3}", ast.unparse(keyword.value)):
                    (code,) = codes_in(ast.unparse(node.args[0]))
                    yield code, int(status)


def test_names_spell_their_codes():
    assert [code for code in ErrorCode if code.name != code.upper().replace("-", "_")] == []


def test_every_declared_code_is_used():
    used = codes_in("".join(sources())) | set(NODE_STATE_CODES.values())

    assert set(ErrorCode) - used == set()


def test_second_statuses_are_used_as_declared():
    texts = [text for text in sources() if "other_status=" in text]

    assert {pair for text in texts for pair in other_statuses_in(text)} == OTHER_STATUSES.items()


@pytest.mark.parametrize("rest", [(), (Win32.BUSY,)])
def test_code_must_say_whether_it_clears_by_itself(rest):
    with pytest.raises((TypeError, AssertionError), match=r"'cause'|TEMPORARY or LASTING"):

        class Trial(enum.StrEnum):
            __new__ = ErrorCode.__new_member__
            NEW = ("new", 409, *rest)


def test_code_of_another_release_is_unknown_and_not_waited_for():
    assert find_code("node-busy") is ErrorCode.NODE_BUSY
    assert clears_by_itself("node-busy")
    assert find_code("from-a-later-release") is None
    assert not clears_by_itself("from-a-later-release")
