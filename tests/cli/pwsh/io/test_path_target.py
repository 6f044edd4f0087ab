"""What a Windows path is, and when two names are the same file."""

import sys

import pytest

from protocol.naming import file_key
from tests.fuzz import paths
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with paths.node_in(tmp_path_factory.mktemp("paths")) as node:
        yield node


def test_every_character_has_the_file_key_that_python_gives_it(node, tmp_path):
    codes = [code for code in range(sys.maxunicode + 1) if not 0xD800 <= code <= 0xDFFF]
    text, file = "".join(map(chr, codes)), tmp_path / "characters.txt"
    file.write_bytes(text.encode())

    node.ps(f"""
        $key = [Hvlab.Windows.FileNameComparer]::Key([IO.File]::ReadAllText('{file}'))
        [IO.File]::WriteAllText('{file}', $key)
    """)

    keys = zip(codes, file.read_bytes().decode(), file_key(text), strict=True)
    assert [hex(code) for code, ours, pythons in keys if ours != pythons] == []


@pytest.mark.parametrize("seed", range(3))
def test_any_spelling_of_a_path_means_the_same_disk_file_or_nothing(node, seed):
    paths.check_seed(node, seed)
