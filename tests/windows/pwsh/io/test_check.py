"""`hvlab shell --check` finds gaps in a script's text, and never runs it."""

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_USAGE
from tests.cli.invocation import call
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

KIND_BY_LINE = {
    "#Requires -Modules Hyper-V, Unheard": "missing",
    "function Own { }; Own -Any; class Mine { }; [Mine]::new(); [ordered]@{}": None,
    "Import-Module FailoverClusters; gci C:\\ -File | ? Name -eq a | % { $_.Any }": None,
    "Get-Unheard": "missing",
    "Get-ADUser x": "missing",
    "Import-Module ActiveDirectory": "missing",
    "New-Object -ComObject Excel.Application": "missing",
    "New-Object Windows.Forms.Form": "missing",
    "[adsi]'LDAP://x'": "missing",
    "gwmi Win32_OperatingSystem; Get-Service ClusSvc; Test-Path HKLM:\\Cluster": None,
    "gwmi Win32_Unheard": "missing",
    'Get-CimInstance -Query "select * from Win32_Unheard where a = $b"': "missing",
    "Get-Service Unheard": "missing",
    "Test-Path HKLM:\\SOFTWARE\\Microsoft\\Unheard": "missing",
    "Test-Path HKLM:\\SOFTWARE\\OwnCompany": None,
    "Invoke-Command node2 { Enable-VMReplication a }": "missing",
    "Set-VMHost -FibreChannelWwnn C003FF0000FFFF00": "ignored",
    "$vm = Hyper-V\\Get-VM a -EA Stop; $vm.Name; $vm | Start-VM -WhatIf": None,
    "$vm.HardDrives[0].WriteHardeningMethod": "default",
    "Get-VMHardDiskDrive a | select Path, WriteHardeningMethod": "default",
    "Get-VM | % { $_.Unheard }": "not-on-windows",
    "foreach ($group in Get-ClusterGroup) { $group.PreferredOwners }": "not-on-windows",
    "Resume-ClusterNode node1 -Wait 5": "not-on-windows",
    "Resume-ClusterNode node1 -Wait": "not-on-windows",
    "Stop-ClusterGroup a -Wait -Cluster C1": "not-on-windows",
    "Suspend-ClusterNode node1 -Drain -Wait -Verbose": None,
    "Get-VM -Unheard 1": "not-on-windows",
    "New-VM odd -MemoryStartupBytes 33MB": "not-on-windows",
    "Get-VMHardDiskDrive vm1 IDE 0": "not-on-windows",
    "$move = @{Name = 'a', 'b'}; Move-ClusterVirtualMachineRole @move": "not-on-windows",
    "$null ?? 1": "powershell-7",
    "1 | % -Parallel { }": "powershell-7",
    "& $computed": "unchecked",
    "iex $text": "unchecked",
    "Get-VM @PSBoundParameters": "unchecked",
    "Get-CimInstance $class": "unchecked",
    ".\\other.ps1": "unchecked",
}


def check(api, folder, text, *options, encoding="utf-8"):
    script = folder / "script.ps1"
    script.write_text(text, encoding)
    result = call(api.url, "shell", "--check", str(script), *options)
    assert not api.asked
    return result


def test_each_gap_has_its_line_and_kind(api, tmp_path):
    lines = list(KIND_BY_LINE)

    result = check(api, tmp_path, "\n".join(lines), "--json", encoding="utf-16")

    reported = {(lines[gap["line"] - 1], gap["kind"]) for gap in result.data["gaps"]}
    assert reported == {(line, kind) for line, kind in KIND_BY_LINE.items() if kind}
    assert {"name": "Get-ChildItem", "line": 3} in result.data["commands"]
    assert result.code == EXIT_FAILED


DIFFERENCE_BY_LINE = {
    "$ErrorActionPreference = 'Stop'; Write-Verbose a -Verbose": None,
    "Stop-VM a -Verbose": "-Verbose",
    "Stop-VM a -Verbose -ErrorAction Stop": None,
    "$rows = 1 | % { [pscustomobject]@{ A = 1 } }; $rows.Count": ".Count",
    "@($rows).Count; (Get-VM | select -First 1).Count; 'a'.Split(',')": None,
    "'a'.Split(',;')": ".Split",
    "'[1]' | ConvertFrom-Json | measure": "ConvertFrom-Json",
    "$both = @{ Name = 'a' }; Get-VM @both -Name b": "splat",
    "1 | measure { $_ }": "Measure-Object",
    "'a' -replace 'a', { 1 }": "-replace",
    "(Test-Connection a).Status": "Test-Connection",
    "hostname.exe 2>&1": "2>",
    "powershell.exe '1+1'": "powershell.exe",
    r'dir C:\Old | % { "C:\Old\$_" }': "file as text",
    '$text = 1, 2 | Out-String; $text.Trim() -split "`r`n"': "line ends",
    '1 | Set-Content a; (Get-Content a -Raw).Contains("`r`n")': "line ends",
    r"$text -split '\r?\n'; $text -split '[\r\n]'; $other -split '\r\n'": None,
    'Write-Host "a \u2014 b"': "byte order mark",
}


def test_code_with_another_result_in_windows_powershell_is_a_gap(api, tmp_path):
    lines = list(DIFFERENCE_BY_LINE)

    gaps = check(api, tmp_path, "\n".join(lines), "--json").data["gaps"]

    found = {lines[gap["line"] - 1]: gap["name"] for gap in gaps if gap["kind"] == "powershell-7"}
    assert found == {line: name for line, name in DIFFERENCE_BY_LINE.items() if name}


def test_neither_the_script_nor_what_it_loads_is_run(api, tmp_path, monkeypatch):
    write = f"[IO.File]::WriteAllText('{tmp_path}/ran', '')"
    module = tmp_path / "Own" / "Own.psm1"
    module.parent.mkdir()
    module.write_text(f"{write}; function Get-Own {{ }}")
    (tmp_path / "other.ps1").write_text(f"[CmdletBinding()] param() dynamicparam {{ {write} }}")
    monkeypatch.setenv("PSModulePath", str(tmp_path))
    text = f"""using module {module}
        #Requires -Modules Own
        param($Default = {write})
        {write}; Get-VM $({write}); Get-Own; Own\\Get-Own; Own\\Get-VM; Import-Module Own
        . {tmp_path}/other.ps1 -Any; & '\x1b[2J'
    """

    result = check(api, tmp_path, text)

    assert not (tmp_path / "ran").exists()
    assert "script.ps1:5: missing: " in result.out
    assert "\x1b" not in result.out
    assert result.code == EXIT_INCONCLUSIVE


def test_dot_sourced_files_and_modules_are_followed(api, tmp_path):
    files = {
        "lib/first.ps1": 'function First { }\n. "$PSScriptRoot\\..\\script.ps1"\nGet-InFirst',
        "Own/Own.psd1": "@{ RootModule = 'Own.psm1' }",
        "Own/Own.psm1": "function Second { Get-InModule }",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    text = """$here = Split-Path -Parent $MyInvocation.MyCommand.Path
        . (Join-Path $here 'lib\\first.ps1'); Import-Module -Force $PSScriptRoot\\Own
        First; Second; Third
    """

    result = check(api, tmp_path, text, "--json")

    gaps = [(gap["kind"], gap["name"], gap["script"], gap["line"]) for gap in result.data["gaps"]]
    assert gaps == [
        ("missing", "Third", f"{tmp_path}/script.ps1", 3),
        ("missing", "Get-InFirst", f"{tmp_path}/lib/first.ps1", 3),
        ("missing", "Get-InModule", f"{tmp_path}/Own/Own.psm1", 1),
    ]


@pytest.mark.parametrize(
    ("text", "code"),
    [("#Requires -Version 7\n(Get-VM –Name “Größe”) ?? 1", EXIT_OK), ("if (", EXIT_USAGE)],
)
def test_exit_code_without_a_gap(api, tmp_path, text, code):
    assert check(api, tmp_path, text, encoding="cp1252").code == code


@pytest.mark.parametrize(
    "statement",
    [
        "$vm" + ".Name" * 50_000,
        "&{" * 1000 + "}" * 1000,
        "(" * 100_000 + "1" + ")" * 100_000,
        '"$(' * 20_000 + ')"' * 20_000,
        "[" + "List[" * 20_000 + "int" + "]" * 20_001,
    ],
    ids=["members", "blocks", "parentheses", "strings", "types"],
)
def test_nesting_that_the_check_cannot_follow_is_refused(api, tmp_path, statement):
    result = check(api, tmp_path, f"Get-VM\n{statement}", "--json")

    assert result.code == EXIT_USAGE
    assert "bad-script" in result.out


def test_value_that_passes_through_too_many_variables_is_unchecked(api, tmp_path):
    copies = [f"$vm{number + 1} = $vm{number}" for number in range(20_000)]

    result = check(api, tmp_path, "\n".join(["$vm0 = Get-VM", *copies, "$vm20000.Name"]), "--json")

    assert [gap["kind"] for gap in result.data["gaps"]] == ["unchecked"]


def test_long_script_is_judged_to_its_end(api, tmp_path):
    """If each line caused a walk of the whole tree, this would take minutes."""
    line = "$splat# = @{Name = [string]1}; $vm# = Get-VM @splat#; $vm#.Name"
    lines = [line.replace("#", str(number)) for number in range(3000)]

    result = check(api, tmp_path, "\n".join([*lines, "$vm2999.Unheard"]), "--json")

    assert [gap["line"] for gap in result.data["gaps"]] == [3001]


@pytest.mark.parametrize("arguments", [("/nothing.ps1",), ("/",), (__file__, "-Command", "1")])
def test_bad_arguments_are_refused(api, arguments):
    assert call(api.url, "shell", "--check", *arguments).code == EXIT_USAGE
