"""Each gap that a script meets is recorded with its line, however the script silences it."""

import os
import shlex
from typing import get_args, get_type_hints

import pytest

from cli.errors import EXIT_INCONCLUSIVE, EXIT_OK
from protocol.client.gaps import Gap, join_names
from tests.cli.fake_api import FakeApi, serving
from tests.cli.invocation import call
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.windows.pwsh_gaps import describe_lab

pytestmark = needs_pwsh

SILENCE = "$ErrorActionPreference = $WarningPreference = 'SilentlyContinue'"
FEATURE = "Get-WindowsFeature Hyper-V"
KEY = r"SYSTEM\CurrentControlSet\Services\Tcpip\Parameters"


def open_session(folder, *, strict):
    with serving(FakeApi()) as api:
        describe_lab(api, strict=strict)
        with PowerShell(api.url, default_node="node1", drives=folder, journal=folder) as session:
            yield session


@pytest.fixture(scope="module")
def ps(tmp_path_factory):
    yield from open_session(tmp_path_factory.mktemp("lenient"), strict=False)


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    yield from open_session(tmp_path_factory.mktemp("strict"), strict=True)


def listed(result):
    return [(gap["line"], gap["kind"], gap["name"]) for gap in result.gaps]


@pytest.mark.parametrize(
    ("code", "name"),
    [
        ("Get-Unheard", "Get-Unheard"),
        ("unheard.exe /x", "unheard.exe"),
        ('Invoke-Expression "`n`nGet-Unheard"', "Get-Unheard"),
        ("Get-ADUser x", "Get-ADUser"),
        ("Remove-WindowsFeature Hyper-V", "WindowsFeature"),
        ('Start-BitsTransfer "$env:HVLAB_API/a" b', "Start-BitsTransfer"),
        ("Start-BitsTransfer a b -Asynchronous", "Start-BitsTransfer -Asynchronous"),
        ("Get-Command Get-ADUser -ErrorAction Ignore", "Get-ADUser"),
        ("Import-Module Unheard", "Unheard"),
        ("Get-Module -ListAvailable ActiveDirectory", "ActiveDirectory"),
        ("Get-Process -ComputerName node2", "Get-Process -ComputerName"),
        ("New-Object -ComObject Excel.Application", "-ComObject"),
        ("[Windows.Forms.Form]::new()", "[Windows.Forms.Form]"),
        ("New-Object Windows.Forms.Form", "New-Object"),
        ("Add-Type -AssemblyName System.Windows.Forms", "Add-Type"),
        ("[Diagnostics.PerformanceCounter]::new()", "PlatformNotSupported"),
        ("[adsi]'LDAP://x'", "ADSI"),
        ("Get-CimInstance Win32_Unheard -ErrorAction Ignore", "Win32_Unheard"),
        ("Invoke-Command -VMName vm1 -Credential ([pscredential]::Empty) { 1 }", "Invoke-Command"),
        (r"Test-Path HKLM:\SOFTWARE\Microsoft\Unheard", "Unheard"),
        (r"Get-ItemProperty HKLM:\SOFTWARE\Microsoft\Unheard\Below", "Below"),
        (r"Get-ChildItem C:\Temp\*.vmcx", "*.vmcx"),
        (r"Get-ChildItem C:\Temp -Filter *.AVHDX", "*.avhdx"),
        (r"Test-Path Cert:\LocalMachine", "Cert:"),
        (rf"(Get-ItemProperty HKLM:\{KEY}).Unheard", rf"{KEY}\Unheard"),
        (rf"Get-ItemProperty HKLM:\{KEY} Unheard -ErrorAction Ignore", rf"{KEY}\Unheard"),
        (rf"(Get-Item HKLM:\{KEY}).GetValue('Unheard')", rf"{KEY}\Unheard"),
        (f"({FEATURE}).Unheard", "Feature.Unheard"),
        (f"@({FEATURE}).Unheard", "Feature.Unheard"),
        (f"({FEATURE}).Unheard()", "Feature.Unheard"),
        (f"({FEATURE}).Unheard = 1", "Feature.Unheard"),
        (f"$name = 'Computed'; ({FEATURE}).$name", "Feature.Computed"),
        (f"{FEATURE} | Select-Object Name, Unheard", "Feature.Unheard"),
        (f"{FEATURE} | Where-Object Unheard -eq 1", "Feature.Unheard"),
        (f"{FEATURE} | Sort-Object Unheard", "Feature.Unheard"),
        (f"{FEATURE} | Format-Table Unheard", "Feature.Unheard"),
        (f"({FEATURE} | ConvertTo-CliXml | ConvertFrom-CliXml).Unheard", "Feature.Unheard"),
    ],
)
def test_silenced_gap_is_recorded_once_for_each_line(ps, code, name):
    result = ps.run(f"{SILENCE}\n1, 2 | % {{ try {{ {code} }} catch {{ }} }}\n{code}\n1")

    assert [(line, kind) for line, kind, _ in listed(result)] == [(2, "missing"), (3, "missing")]
    assert name in result.gaps[0]["name"]
    assert (result.errors, result.warnings, result.exit_code) == ([], [], EXIT_INCONCLUSIVE)


@pytest.mark.parametrize(
    "code",
    [
        "([pscustomobject]@{A = 1}).Unheard; @{}.Unheard; (Get-Date).Unheard",
        f"({FEATURE}).Count; ({FEATURE}).ForEach('Name'); {FEATURE} | Format-List *",
        f"({FEATURE} | Add-Member Own 1 -PassThru).Own",
        f"({FEATURE}).PSObject.Properties['Unheard']",
        "Get-Command Get-Own -ErrorAction Ignore; 'Own.Type' -as [type]; Get-Item /nothing",
        r"(gp 'HKLM:\SYSTEM\CurrentControlSet\Control\Session Manager')"
        ".PendingFileRenameOperations",
        "$null ?? 1; 1 | Join-String",
    ],
)
def test_what_hvlab_does_not_lack_is_no_gap(ps, code):
    result = ps.run(code)

    assert (result.gaps, result.warnings) == ([], [])


@pytest.mark.parametrize("first", ["Get-VMSan", "Get-ADUser", "/bin/uname"])
@pytest.mark.parametrize("preference", ["SilentlyContinue", "Stop"])
def test_gap_does_not_hide_later_refusals_of_its_statement(ps, first, preference):
    result = ps.run(f"""$ErrorActionPreference = '{preference}'
        '{first}', 'Get-VMKeyProtector', 'Get-VMStoragePath' |
        % {{ try {{ & $_ }} catch {{ }} }}""")

    names = [gap["name"] for gap in result.gaps]
    assert names == [first.removeprefix("/bin/"), "Get-VMKeyProtector", "Get-VMStoragePath"]


def test_gap_in_another_process_or_runspace_has_the_line_of_the_file(ps, tmp_path):
    lines = [
        "$block = {",
        "    try { Get-Gap2 } catch { } }",
        "function Inner { Get-Gap3 }",
        "try { Inner } catch { }",
        "$session = New-PSSession node2; $value = 1",
        "Invoke-Command $session $block",
        "Invoke-Command $session { $using:value",
        "    Get-Gap8 }",
        "Invoke-Command $session {",
        "    Get-Gap10 }",
        "Remove-PSSession $session",
        "Start-Job { 1",
        "    Get-Gap13 } | Wait-Job | Remove-Job",
        "$null | powershell.exe -Command 'Get-Gap14'",
        "$null | cmd /c Get-Gap15",
        "Start-ThreadJob { 1",
        "    Get-Gap17 } | Wait-Job | Remove-Job",
    ]
    script = tmp_path / "script.ps1"
    script.write_text("\r\n".join(lines))

    result = ps.run(f"& '{script}' *> $null")

    numbers = (2, 3, 8, 10, 13, 14, 15, 17)
    assert sorted(listed(result)) == [(line, "missing", f"Get-Gap{line}") for line in numbers]
    assert {gap["script"] for gap in result.gaps} == {str(script)}
    assert {gap["line"] for gap in result.gaps if gap["node"] == "node2"} == {2, 8, 10}


@pytest.mark.parametrize(
    ("code", "name"),
    [
        ("if ($false) { $null ?? 1 }", "??"),
        ("$true ? 1 : 2", "? :"),
        ("Get-Date && Get-Date", "&&"),
        ("1\n| Out-Null", "| at the start of a line"),
        ("1 | Join-String", "Join-String"),
        ("Join-Path a b c", "Join-Path -AdditionalChildPath"),
        ("'{}' | ConvertFrom-Json -AsHash", "ConvertFrom-Json -AsHashtable"),
        ("$more = @{Top = 1}; 1 | sort @more", "Sort-Object -Top"),
        (f"1 | Out-File {os.devnull} -Encoding utf8NoBOM", "utf8NoBOM"),
    ],
)
def test_strict_lab_reports_powershell_7_unless_the_script_requires_it(strict, code, name):
    result = strict.run(code)

    assert (listed(result), result.exit_code) == ([(1, "powershell-7", name)], EXIT_INCONCLUSIVE)
    assert strict.run(f"#Requires -Version 7\n{code}").gaps == []


def test_requiring_powershell_7_does_not_hide_a_pipeline_of_cluster_objects(strict):
    result = strict.run("#Requires -Version 7\nif (0) { Get-ClusterGroup | Stop-ClusterGroup }")

    assert listed(result) == [(2, "powershell-7", "cluster objects")]


def test_strict_lab_refuses_a_restart_with_a_timeout_but_no_wait(strict):
    result = strict.run("Restart-Computer node2 -Timeout 5")

    assert [error["code"] for error in result.errors] == ["RestartComputerInvalidParameter"]


def test_script_in_folders_named_like_those_of_hvlab_is_the_users(ps, tmp_path):
    script = tmp_path / "windows/pwsh/own.ps1"
    script.parent.mkdir(parents=True)
    script.write_text("1\ntry { Get-Unheard } catch { }\n")

    result = ps.run(f"& '{script}'")

    assert listed(result) == [(2, "missing", "Get-Unheard")]


def test_setting_the_code_page_is_no_gap(ps):
    result = ps.run("chcp 437")

    assert result.output == ["Active code page: 437"]
    assert result.gaps == []


def test_call_of_powershell_7_in_a_branch_that_is_not_taken_is_no_gap(strict):
    code = "if ($false) { 1 | Join-String }; Join-Path a b -ErrorAction Stop `\n| select -Skip 0"

    assert strict.run(code).gaps == []


def test_powershell_7_in_a_remote_block_warns_the_caller(strict):
    result = strict.run("""$session = New-PSSession node2
        Invoke-Command $session { $null ?? 1 }
        Invoke-Command $session { Join-Path a b c }
        Invoke-Command $session { $null = 1; Get-Uptime }
        Remove-PSSession $session""")

    assert [line for line, _, _ in listed(result)] == [2, 3, 4]
    assert set(result.warnings) == {gap["message"] for gap in result.gaps}


def test_type_of_a_module_that_is_not_loaded_is_no_gap_of_ours(strict):
    name = "[Microsoft.FailoverClusters.PowerShell.ClusterNode]"

    assert listed(strict.run(name)) == [(1, "not-on-windows", name)]


def test_clear_host_is_no_linux_program(api):
    describe_lab(api, strict=True)

    result = call(api.url, "shell", "-Command", "Clear-Host; cls; 'cleared'")

    assert result.out.endswith("cleared\n")
    assert "not-on-windows" not in result.err


def test_parameter_that_only_hvlab_has_is_refused(strict):
    result = strict.run("try { Start-Service ClusSvc -ComputerName node2 } catch { 'refused' }; 1")

    assert listed(result) == [(1, "not-on-windows", "Start-Service -ComputerName")]
    assert (result.output, result.exit_code) == (["refused", 1], EXIT_INCONCLUSIVE)


def test_linux_program_is_not_on_windows(strict):
    result = strict.run("/bin/uname")

    assert (listed(result), result.exit_code) == (
        [(1, "not-on-windows", "uname")],
        EXIT_INCONCLUSIVE,
    )


@pytest.mark.parametrize(("is_strict", "code"), [(False, 7), (True, EXIT_INCONCLUSIVE)])
def test_shell_ends_with_the_list_and_a_failure_is_inconclusive_only_if_strict(
    api, tmp_path, is_strict, code
):
    describe_lab(api, strict=is_strict)
    script = tmp_path / "script.ps1"
    script.write_text("'done'\ntry { Get-Unheard } catch { }\nexit 7")

    result = call(api.url, "shell", "-File", str(script))

    assert (result.code, result.out) == (code, "done\n")
    assert result.err.splitlines()[1].startswith(f"  {script}:2: missing: ")


@pytest.mark.parametrize("kind", get_args(get_type_hints(Gap)["kind"]))
def test_no_kind_of_gap_succeeds_until_it_is_accepted_by_name(ps, kind):
    record = f"[Hvlab.Gaps]::Record('{kind.replace('-', '')}', 'Some; Name', 'A gap.', $null)"
    accepting = "$env:HVLAB_ACCEPT_GAPS = '{}'; " + record + "; $env:HVLAB_ACCEPT_GAPS = ''"

    assert ps.run(record).exit_code == EXIT_INCONCLUSIVE
    assert ps.run(accepting.format("Some")).exit_code == EXIT_INCONCLUSIVE
    assert ps.run(accepting.format(join_names(["other", "some; name"]))).exit_code == EXIT_OK


def test_printed_option_accepts_the_gaps_also_of_a_child_process(api):
    describe_lab(api, strict=False)
    script = "try { Get-Unheard } catch { }; pwsh -Command '/bin/uname'"

    refused = call(api.url, "shell", "-Command", script)
    options = shlex.split(refused.err.rpartition("or add:")[2])
    accepted = call(api.url, "shell", "--json", *options, "-Command", script)

    assert refused.code == EXIT_INCONCLUSIVE
    assert accepted.code == EXIT_OK
    assert [gap["accepted"] for gap in accepted.data["gaps"]] == [True, True]


def test_lenient_lab_allows_and_lists_a_second_hop_and_an_invalid_file_name(ps):
    result = ps.run(
        r"""(New-Item 'C:\a|b').Name
        Enter-PSSession node2; (New-CimSession node1).ComputerName; Exit-PSSession"""
    )
    assert (result.output, result.errors, result.warnings) == (["a|b", "node1"], [], [])
    assert listed(result) == [
        (1, "not-on-windows", "file name"),
        (2, "not-on-windows", "second-hop node1"),
    ]


def test_registry_probe_of_pester_is_neither_a_gap_nor_a_warning(ps, tmp_path):
    module = tmp_path / "Pester.psm1"
    module.write_text(r"Get-ItemProperty HKLM:\SOFTWARE\Microsoft\Probed -ErrorAction Ignore")

    result = ps.run(f"Import-Module {module}; Remove-Module Pester")

    assert not result.errors
    assert not result.gaps
    assert not result.warnings
