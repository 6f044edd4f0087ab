"""The agent reads an export's JSON files as an editor may have left them, or refuses them."""

import pytest

from agent.vm.configuration import check_export_format
from agent.vm.io.local_folder import LocalFolder
from agent.vm.saved_state import parse_metadata
from protocol.errors import Refused
from protocol.names import NO_VOLUME


@pytest.mark.parametrize("read", [check_export_format, parse_metadata])
def test_deeply_nested_file_is_refused(read):
    with pytest.raises(Refused, match="nested too deeply"):
        read("[" * 200_000, "vm1")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
async def test_file_that_windows_saved_is_read(tmp_path, encoding):
    (tmp_path / "state.json").write_bytes('{\r\n"epoch": 3}'.encode(encoding))

    text = await LocalFolder(tmp_path).read_text(NO_VOLUME, "/state.json")

    assert parse_metadata(text, "vm1") == {"epoch": 3}
