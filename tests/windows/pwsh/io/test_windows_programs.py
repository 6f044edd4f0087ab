"""Under WSL, a script runs hvlab's stand-in for a program of Windows, or nothing."""

import os

import pytest

from tests.cli.fake_api import FakeApi, serving
from tests.cli.invocation import call
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.stub_windows import StubWindows
from tests.support.windows.pwsh_gaps import describe_lab

pytestmark = needs_pwsh

REMEDY = "HVLAB_ALLOW_PROGRAMS"
START = """function Start-Directly($program, $arguments) {
    $start = [Diagnostics.ProcessStartInfo]::new($program, $arguments)
    $start.RedirectStandardOutput = $true
    [Diagnostics.Process]::Start($start).StandardOutput.ReadToEnd().Trim()
}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("wsl")


@pytest.fixture(scope="module")
def windows(folder):
    windows = StubWindows(folder)
    linux = folder / "linux"
    windows.add_stub(folder / "mnt/c/Program Files/Tool/tool")
    windows.add_stub(linux / "robocopy.exe")
    windows.add_stub(linux / "xdg-open")
    windows.add_file(linux / "renamed", "MZ")
    windows.add_file(linux / "interpreted", f"#!{linux}/renamed\n")
    windows.add_file(linux / "patch.bat", "rem\n")
    windows.add_file(linux / "setup.msi", "", mode=0o644)
    (linux / "linked").symlink_to(windows.system32 / "sc.exe")
    return windows


@pytest.fixture(scope="module")
def ps(folder, windows):
    environ = {
        **os.environ,
        "PATH": f"{folder}/linux:{os.environ['PATH']}:{windows.system32}",
        "WSL_DISTRO_NAME": "Debian",
        "HVLAB_ALLOW_PROGRAMS": "other.exe, CLIP.exe",
        "SYSTEM32": str(windows.system32),
        "STUBS": str(folder),
    }
    with serving(FakeApi()) as api:
        describe_lab(api, strict=False)
        options = {"default_node": "node1", "drives": folder, "journal": folder}
        with PowerShell(api.url, environ=environ, **options) as session:
            yield session


@pytest.mark.parametrize(
    ("code", "name"),
    [
        (r"sc.exe \\node1 stop clussvc", "sc.exe"),
        ("'input' | & $env:SYSTEM32/../System32/sc.exe | Out-Null", "sc.exe"),
        ("Push-Location $env:SYSTEM32; try { .\\sc.exe } finally { Pop-Location }", "sc.exe"),
        ("& (Get-Command sc.exe)", "sc.exe"),
        ("Start-Process sc.exe stop -Wait", "sc.exe"),
        ("Invoke-Item $env:SYSTEM32/sc.exe", "sc.exe"),
        ("[Diagnostics.Process]::Start('sc.exe').WaitForExit()", "sc.exe"),
        (
            "$process = [Diagnostics.Process]::new(); $process.StartInfo.FileName = 'sc.exe'; "
            "$process.StartInfo.UseShellExecute = $true; $process.Start()",
            "sc.exe",
        ),
        ("Start-Job { sc.exe } | Receive-Job -Wait -AutoRemoveJob", "sc.exe"),
        ("Start-ThreadJob { sc.exe } | Receive-Job -Wait -AutoRemoveJob", "sc.exe"),
        ("powershell.exe -NoProfile { sc.exe }", "sc.exe"),
        ("Invoke-Command node2 { sc.exe }", "sc.exe"),
        ('& "$env:STUBS/mnt/c/Program Files/Tool/tool"', "tool"),
        ("linked", "linked"),
        ("renamed", "renamed"),
        ("interpreted", "interpreted"),
        ("patch.bat", "patch.bat"),
        ("Invoke-Item $env:STUBS/linux/setup.msi", "setup.msi"),
        ("Invoke-Item $env:STUBS", "xdg-open"),
    ],
)
def test_program_of_windows_fails_and_is_a_gap(ps, windows, code, name):
    result = ps.run(code)

    assert windows.take_runs() == []
    assert REMEDY in result.errors[0]["message"]
    assert [gap["name"] for gap in result.gaps if gap["kind"] == "missing"] == [name]


@pytest.mark.parametrize(
    "code",
    [
        "cmd /c sc.exe",
        r"C:\Windows\System32\sc.exe",
        r"Start-Process C:\Windows\System32\sc.exe stop",
        "pwsh -NoProfile -Command 'Switch-Process sc.exe'",
    ],
)
def test_other_ways_to_the_program_are_gaps_too(ps, windows, code):
    result = ps.run(f"try {{ {code} 2>$null }} catch {{ }}")

    assert windows.take_runs() == []
    assert any(gap["name"].endswith("sc.exe") for gap in result.gaps)


@pytest.mark.parametrize(
    "code",
    [
        "HOSTNAME.EXE",
        "HostName",
        r"C:\WINDOWS\system32\Hostname.exe",
        "& $env:SYSTEM32/HOSTNAME.EXE",
        "Start-Directly HOSTNAME.EXE ''",
        "Start-Directly Cmd.exe '/c hostname'",
        "PowerShell.EXE -NoProfile -Command '$env:COMPUTERNAME'",
    ],
)
def test_stand_in_runs_for_any_spelling(ps, windows, code):
    result = ps.run(START + code)

    assert windows.take_runs() == []
    assert result.output == ["node1"]
    assert result.gaps == []


def test_only_programs_of_windows_are_found_in_any_case(ps):
    assert [gap["name"] for gap in ps.run("Halt /unknown").gaps] == ["Halt"]


@pytest.mark.parametrize(
    ("code", "name"),
    [
        ("clip.exe", "clip.exe"),
        ("cmd /c $env:SYSTEM32/clip.exe", "clip.exe"),
        ("robocopy.exe", "robocopy.exe"),
    ],
    ids=["allowed", "allowed-in-cmd", "users-own-stub"],
)
def test_allowed_program_and_linux_program_run(ps, windows, code, name):
    result = ps.run(code)

    assert windows.take_runs() == [name]
    assert result.gaps == []


def test_check_lists_the_program_but_not_a_stand_in(api, windows, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{windows.system32}")
    script = tmp_path / "script.ps1"
    script.write_text("sc.exe stop clussvc\nHOSTNAME.EXE\nWhoAmI")

    result = call(api.url, "shell", "--check", str(script), "--json")

    assert [gap["name"] for gap in result.data["gaps"]] == ["sc.exe"]
