"""What a WinRS command line runs."""

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.winrm.command_line import (
    Finished,
    RunPowerShell,
    RunProgram,
    plan_command,
    shell_environment,
    split_arguments,
)

TEXT = ("-OutputFormat", "Text")


def plan(line, **options):
    return plan_command(line, ["shutdown"], {"COMPUTERNAME": "NODE1"}, **options)


@given(st.lists(st.text(' \t"\\ab$é', max_size=8), max_size=5))
def test_splitting_undoes_windows_quoting(arguments):
    assert split_arguments(subprocess.list2cmdline(arguments)) == arguments


def test_doubled_quote_within_quotes_is_a_quote():
    assert split_arguments('"say ""hi"" now" x') == ['say "hi" now', "x"]


@pytest.mark.parametrize(
    ("line", "arguments"),
    [
        ("powershell -encodedcommand QQ==", (*TEXT, "-encodedcommand", "QQ==")),
        (
            "PowerShell -NoProfile -ExecutionPolicy Unrestricted -EncodedCommand QQ==",
            (*TEXT, "-NoProfile", "-EncodedCommand", "QQ=="),
        ),
        ("powershell Get-VM -Name x", (*TEXT, "-Command", "Get-VM", "-Name", "x")),
        ("pwsh a.ps1 -w 1", (*TEXT, "-File", "a.ps1", "-w", "1")),
        ('powershell /c "a | b" -ep', (*TEXT, "-c", "a | b", "-ep")),
        ("powershell -Sta -w Hidden -Command -", (*TEXT, "-Command", "-")),
        ("powershell -e QQ== -of XML", ("-OutputFormat", "XML", "-e", "QQ==")),
        (r'"C:\Windows\System32\WindowsPowerShell\v1.0\powershell.exe" -c 1', (*TEXT, "-c", "1")),
        ('cmd.exe /d /c "powershell -c a^|b"', (*TEXT, "-c", "a|b")),
        ('cmd /c "powershell.exe" -c "a b"', (*TEXT, "-c", "a b")),
    ],
)
def test_powershell_arguments_are_translated(line, arguments):
    assert plan(line) == RunPowerShell(arguments)


@pytest.mark.parametrize(
    ("line", "planned"),
    [
        ('echo %computername% "a  b" $HOME', Finished(0, 'NODE1 "a  b" $HOME\r\n')),
        ("HOSTNAME.EXE", Finished(0, "NODE1\r\n")),
        ("cmd /c exit /b 3", Finished(3)),
        ("  ", Finished(0)),
        (r"C:\Windows\System32\Shutdown.exe /r", RunProgram("shutdown", ("/r",))),
        ("/sbin/shutdown -r now", RunProgram("shutdown", ("-r", "now"))),
    ],
)
def test_other_commands_of_the_node(line, planned):
    assert plan(line) == planned


@pytest.mark.parametrize(
    ("line", "named"),
    [("ipconfig /all", "'ipconfig'"), ("/bin/ls", "'/bin/ls'"), ("hostname && exit 1", "'&&'")],
)
def test_windows_only_command_fails_with_its_name(line, named):
    planned = plan(line)

    assert (planned.exit_code, planned.stdout) == (1, "")
    assert named in planned.stderr


def test_line_that_windows_would_refuse_is_refused():
    assert "too long" in plan(f"powershell -e {'A' * 32767}").stderr


def test_operators_are_text_when_the_client_skips_cmd():
    assert plan("powershell -c a|b", use_cmd=False) == RunPowerShell((*TEXT, "-c", "a|b"))


def test_client_cannot_override_protected_environment_variables():
    node = {"PATH": "/node", "DOTNET_STARTUP_HOOKS": "hook", "HVLAB_NODE": "node1", "TEMP": "t"}
    client = {"Path": "/sbin", "dotnet_startup_hooks": "", "HVLAB_NODE": "", "temp": "u", "A": "1"}

    assert shell_environment(node, client) == {**node, "PATH": "/node:/sbin", "TEMP": "u", "A": "1"}
