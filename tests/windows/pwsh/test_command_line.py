"""What a Windows command line runs."""

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from windows.pwsh.command_line import (
    SHELL,
    Finished,
    RunPowerShell,
    RunProgram,
    as_script,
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
        ('"powershell -c "a | b""', (*TEXT, "-c", "a | b")),
        (r'""C:\Program Files\pwsh.exe" -c 1"', (*TEXT, "-c", "1")),
        ('cmd /c "powershell.exe" -c "a b"', (*TEXT, "-c", "a b")),
    ],
)
def test_powershell_arguments_are_translated(line, arguments):
    assert plan(line) == RunPowerShell(arguments)


@pytest.mark.parametrize(
    ("line", "planned"),
    [
        ('echo %computername% "a  b" $HOME', Finished(0, 'NODE1 "a  b" $HOME\r\n')),
        ('"echo a b"', Finished(0, "a b\r\n")),
        ('"echo" a', Finished(0, "a\r\n")),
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
    [
        ("ipconfig /all", "'ipconfig'"),
        ("/bin/ls", "'/bin/ls'"),
        ("cmd", "/c"),
        ("hostname && ", "'&&'"),
        ("| hostname", "'|'"),
        ("echo a >", "'>'"),
        ("echo a 2>&7", "'>&'"),
        ("cmd /c " * 4000, "nested"),
    ],
    ids=lambda value: value[:20],
)
def test_line_that_cannot_run_fails_and_names_the_cause(line, named):
    planned = plan(line)

    assert (planned.exit_code, planned.stdout) == (1, "")
    assert named in planned.stderr


def run(line):
    done = subprocess.run([SHELL, "-c", as_script(plan(line))], capture_output=True, check=False)
    return done.returncode, done.stdout.decode().replace("\r\n", "/")


@pytest.mark.parametrize(
    ("line", "code", "output"),
    [
        ("hostname && exit 3 & echo no", 3, "NODE1/"),
        ('"echo a&&echo b"', 0, "a/b/"),
        ("cmd /c exit 2 && echo no || echo yes", 0, "yes/"),
        ("echo a|| echo no && echo no", 0, "a/"),
        ("ipconfig 2>nul & echo a&", 0, "a/"),
        ("ipconfig >nul 2>&1 && echo no", 1, ""),
        ("echo a2>NUL & echo b 1>&2", 0, ""),
        ('echo "a & b" ^> c& exit 256', 255, '"a & b" > c/'),
        ('cmd /c "echo a& exit 1" >nul || echo b', 0, "b/"),
    ],
)
def test_operators_and_redirections_act_as_in_cmd(line, code, output):
    assert run(line) == (code, output)


@given(st.text("ab$`'\\(){};#*~! é", min_size=1, max_size=12))
def test_text_is_never_read_by_the_posix_shell(text):
    assert run(f"echo {text}&& echo end") == (0, f"{text}/end/")


def test_line_that_windows_would_refuse_is_refused():
    assert "too long" in plan(f"powershell -e {'A' * 32767}").stderr


def test_operators_are_text_when_the_client_skips_cmd():
    assert plan("powershell -c a|b", use_cmd=False) == RunPowerShell((*TEXT, "-c", "a|b"))


def test_client_cannot_override_protected_environment_variables():
    node = {"PATH": "/node", "DOTNET_STARTUP_HOOKS": "hook", "HVLAB_NODE": "node1", "TEMP": "t"}
    client = {"Path": "/sbin", "dotnet_startup_hooks": "", "HVLAB_NODE": "", "temp": "u", "A": "1"}

    assert shell_environment(node, client) == {**node, "PATH": "/node:/sbin", "TEMP": "u", "A": "1"}
