"""`hvlab vm import` checks an export's format version before it reads anything else."""

from cli.errors import EXIT_USAGE
from tests.cli.calling import call


def test_export_of_a_newer_format_is_refused_by_version(api, tmp_path):
    folder = tmp_path / "sql01"
    folder.mkdir()
    (folder / "sql01.json").write_text('{"format": 2}')

    result = call(api.url, "vm", "import", str(folder))

    assert (result.code, api.asked) == (EXIT_USAGE, [])
    assert "format version 2" in result.err
