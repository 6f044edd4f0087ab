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


def test_folder_of_a_removed_volume_goes_only_if_it_has_nothing_of_a_script(node, tmp_path):
    names = ("Empty", "Used", "Linked")
    volumes = [{"name": name, "path": f"ClusterStorage/{name}"} for name in names]
    refresh = r"try { [IO.File]::OpenRead('C:\none.vhd') } catch { }"
    storage = node.drives / "shared/ClusterStorage"
    node.api.respond("GET /volumes", (200, volumes))
    node.ps(refresh)
    (storage / "Empty/web").mkdir()
    (storage / "Used/notes.txt").write_text("keep")
    (tmp_path / "folder").mkdir()
    (storage / "Linked/link").symlink_to(tmp_path)

    node.api.respond("GET /volumes", (200, []))
    node.ps(refresh)

    assert sorted(path.name for path in storage.iterdir()) == ["Linked", "Used"]
    assert (storage / "Used/notes.txt").read_text() == "keep"
    assert (tmp_path / "folder").is_dir()
