"""The errors of the operating system are given without their numbers."""

import errno

import pytest

from protocol.io.os_errors import in_words


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (OSError(errno.ECONNRESET, "Connection reset by peer"), "Connection reset by peer"),
        (OSError(errno.ENOENT, "No such file", "/a"), "No such file: '/a'"),
        (OSError(errno.ECONNREFUSED, "Connect call failed ('::1', 1)"), "Connection refused"),
        (TimeoutError(), ""),
        (ValueError("no JSON"), "no JSON"),
    ],
)
def test_error_is_given_in_words(error, expected):
    assert in_words(error) == expected
