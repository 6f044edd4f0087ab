import pytest

from agent.storage.csvfs.paths import DEPTH_MAX, split_path
from agent.storage.errors import BadName


def test_path_is_split_into_components() -> None:
    assert split_path("/") == ()
    assert split_path("/VM 1/dïsk.vhd") == ("VM 1", "dïsk.vhd")
    assert split_path("/" + "é" * 127) == ("é" * 127,)


@pytest.mark.parametrize(
    "path",
    [
        "",
        "x",
        "//",
        "/a/",
        "/a//b",
        "/.",
        "/..",
        "/a/../b",
        "/a\0b",
        "/a\\b",
        "/\ud800",
        "/" + "é" * 128,
        "/x" * (DEPTH_MAX + 1),
    ],
)
def test_invalid_path_is_refused(path: str) -> None:
    with pytest.raises(BadName):
        split_path(path)
