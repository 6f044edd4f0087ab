"""The call log knows who made a call, which `catch` took its error, and who deleted an export."""

import pytest

from protocol.client.calls import merge_entries
from protocol.client.io.journal import JournalReader
from tests.cli.fake_api import FakeApi, serving
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.windows.pwsh_gaps import describe_lab

pytestmark = needs_pwsh

FAILS = "Get-VM absent -ErrorAction Stop"
MANIFEST = '{"name": "vm1", "memory_bytes": 1}'


@pytest.fixture(scope="module")
def calls_of(tmp_path_factory):
    folder = tmp_path_factory.mktemp("calls")
    log = JournalReader(folder, "calls")

    def run(file, text):
        file.write_text(text)
        session.run(f"& '{file}'")
        return merge_entries(log.read())

    with serving(FakeApi()) as api:
        describe_lab(api, strict=False)
        with PowerShell(api.url, default_node="node1", drives=folder, journal=folder) as session:
            yield run


def test_call_in_a_module_has_its_callers_but_not_the_blocks_between(calls_of, tmp_path):
    script = tmp_path / "a.ps1"
    module = tmp_path / "Tools.psm1"
    module.write_text(f"function Test-It {{\n try {{ {FAILS} }}\n catch {{ $false }} }}")
    lines = [f"Import-Module {module}", "function Use { 1 | ForEach-Object {", "Test-It } }", "Use"]

    (call,) = calls_of(script, "\n".join(lines))

    assert call.callers == (f"{script}:3", f"{script}:4")
    assert call.caught_at == f"{module}:3"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"try {{ try {{ {FAILS} }}\n catch {{ throw }} }}\n catch {{ }}", 3),
        (f"function Use {{ {FAILS} }}\n try {{ Use }} catch {{ }}", 2),
        (f"try {{ {FAILS} }} finally {{ }}", None),
        (f"try {{ }} catch {{ }}\n try {{ throw }} catch {{ {FAILS} }}", None),
    ],
)
def test_failed_call_has_the_catch_block_that_goes_on(calls_of, tmp_path, text, line):
    script = tmp_path / "a.ps1"

    (call,) = calls_of(script, text)

    assert call.result == "failed"
    assert call.caught_at == (f"{script}:{line}" if line else "")


@pytest.mark.parametrize(
    ("deletion", "name"),
    [
        (r"Remove-Item C:\Backup -Recurse", "Remove-Item"),
        (r"[IO.Directory]::Delete('C:\Backup', $true)", ".Delete"),
    ],
)
def test_deletion_of_an_export_is_a_call_and_that_of_other_files_is_not(
    calls_of, tmp_path, deletion, name
):
    lines = [
        r"$null = New-Item C:\Backup\notes.json -Value '{}' -Force",
        rf"$null = New-Item C:\Backup\vm1\vm1.json -Value '{MANIFEST}' -Force",
        deletion,
    ]

    (call,) = calls_of(tmp_path / "a.ps1", "\n".join(lines))

    assert call.cmdlet == name
    assert call.line == 3
    assert call.arguments == {"Export": r"C:\Backup\vm1"}
