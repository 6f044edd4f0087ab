"""`hvlab shell` as a command: its input, its output and its exit codes."""

import io
import json
import os
import pty
import select
import signal
import subprocess
import sys
import termios

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from lab.deploy.pwsh.install import OFFLINE, find_pwsh
from tests.cli.invocation import call
from tests.support.pwsh import ANSWERED_WITHIN_S, needs_pwsh
from windows.pwsh.io.build import MODULES

pytestmark = needs_pwsh

SHOWN_WITHIN_S = 90.0
POWER_CMDLETS = "(Get-Command Restart-Computer, Microsoft.PowerShell.Management\\Stop-Computer)"


@pytest.fixture
def lab(api):
    ways = {"PowerShell": True}
    nodes = [
        {"node": name, "member": True, "failover_clustering": True, "remote_management": ways}
        for name in ("node1", "node2")
    ]
    api.respond("GET /installations", (200, nodes))
    api.respond("GET /clusters", (200, [{"name": "C1", "nodes": [{"name": "node1"}]}]))
    return api


def argv(lab, *args):
    return [sys.executable, "-m", "lab", "shell", "--api", lab.url, *args]


def test_each_kind_of_object_gets_a_table_even_before_exit(lab):
    script = """
        [pscustomobject]@{First = $env:COMPUTERNAME}; Write-Warning careful
        'text'; [pscustomobject]@{Second = 2}; Get-Item /nothing; exit 7
    """

    result = call(lab.url, "shell", "--node", "NODE2", "-Command", script)

    assert result.code == 7
    assert result.out.split() == ["First", "-----", "node2", "text", "Second", "------", "2"]
    assert "WARNING: careful" in result.err
    assert "line 3" in result.err
    assert "PathNotFound,Get-Item" in result.err


def test_exit_code_over_255_is_named_and_never_becomes_success(lab):
    script = "$null | powershell.exe -Command 'exit 256'; $LASTEXITCODE; exit 512"

    done = subprocess.run(argv(lab, "-Command", script), capture_output=True, check=False)

    assert (done.returncode, done.stdout.split()) == (255, [b"255"])
    assert [code in done.stderr for code in (b"256", b"512")] == [True, True]


def test_json_has_only_the_result_on_standard_output(lab):
    result = call(lab.url, "shell", "--json", "-Command", "Write-Host hello; $env:COMPUTERNAME")

    assert (result.code, result.data) == (EXIT_OK, {"output": ["node1"], "errors": []})
    assert result.err == "hello\n"


def test_syntax_error_runs_nothing(lab, tmp_path):
    result = call(lab.url, "shell", "--json", "-Command", f"1 > {tmp_path}/ran\nif (")

    assert (result.code, result.data["error"]["code"]) == (EXIT_USAGE, "bad-script")
    assert "line 2" in result.data["error"]["message"]
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("args", "code", "names"),
    [
        (("-File", "/nothing.ps1"), EXIT_USAGE, "/nothing.ps1"),
        (("-File", "a", "-Command", "b"), EXIT_USAGE, "-File"),
        (("Get-ClusterNode",), EXIT_USAGE, "-Command"),
        (("--module-path", "-Command", "1"), EXIT_USAGE, "--module-path"),
        (("--node", "nod1", "-Command", "1"), EXIT_FAILED, "node1"),
    ],
)
def test_bad_arguments_are_refused(lab, args, code, names):
    result = call(lab.url, "shell", *args)

    assert result.code == code
    assert names in result.err


def test_file_keeps_its_path_parameters_and_line_numbers_in_any_encoding(lab, tmp_path):
    encodings = ("utf-8-sig", "utf-16", "utf-8", "cp1252")
    for encoding in encodings:
        (tmp_path / f"{encoding}.ps1").write_text("Write-Output –InputObject “Größe”", encoding)
    script = tmp_path / "it's main.ps1"
    script.write_text(
        "param([string]$Node, [int]$Count, [switch]$Force, [switch]$Quiet)\r\n"
        "$Node, $Count, $Force, $Quiet, $MyInvocation.MyCommand.Path, “é”\r\n"
        f"'{' '.join(encodings)}' -split ' ' | ForEach-Object {{ . \"$PSScriptRoot\\$_.ps1\" }}\r\n"
        "try { throw } catch { $_.InvocationInfo.ScriptLineNumber }\r\n"
        "Get-Item /nothing\r\n",
        "cp1252",
    )
    arguments = ("-Node", "$(1); 'x", "5", "-Force", "-Quiet:$false")

    result = call(lab.url, "shell", "--json", "-File", str(script), "--", *arguments)

    expected = ["$(1); 'x", 5, True, False, str(script), "é", *["Größe"] * len(encodings), 4]
    assert result.data["output"] == expected
    assert result.code == EXIT_FAILED


def test_file_that_is_not_utf_8_is_in_the_code_page_as_a_whole(lab, tmp_path):
    script = tmp_path / "main.ps1"
    script.write_text("'Ã©', 'é'", "cp1252")  # the first string's bytes are also valid UTF-8

    assert call(lab.url, "shell", "--json", "-File", str(script)).data["output"] == ["Ã©", "é"]


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_without_a_byte_order_mark_is_refused(lab, tmp_path, encoding):
    script = tmp_path / "main.ps1"
    script.write_text("'ran'", encoding)

    result = call(lab.url, "shell", "-File", str(script))

    assert result.code == EXIT_USAGE
    assert "save it as UTF-8" in result.err


def test_file_of_any_name_gets_unbound_arguments_and_exits_with_its_code(lab, tmp_path):
    script = tmp_path / "script.txt"
    script.write_text("param($First)\n$First, $args[0], $args.Count; exit 6")

    result = call(lab.url, "shell", "--json", "-File", str(script), "--", "a", "b")

    assert (result.code, result.data) == (6, {"output": ["a", "b", 1], "errors": []})


def test_piped_lines_share_variables_and_enter_remote_sessions(lab):
    lines = """
        $a = 'é'
        if ($a) {
            $a
        }
        1 +* 2
        Enter-PSSession node2
        "$env:COMPUTERNAME[$a]"
        exit
        "$env:COMPUTERNAME[$a]"
        exit 4
        'never'
    """

    done = subprocess.run(argv(lab), input=lines.encode("utf-16"), capture_output=True, check=False)

    assert done.stdout.decode().split() == ["é", "node2[]", "node1[é]"]
    assert b"bad-script" in done.stderr
    assert done.returncode == 4


def test_script_is_never_asked_for_a_missing_parameter(lab, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.StringIO("typed\n"))

    result = call(lab.url, "shell", "--json", "-Command", "Get-Item; Read-Host")

    assert result.data["output"] == ["typed"]
    assert "-Path" in result.data["errors"][0]["message"]


def test_interrupt_stops_the_script_and_runs_its_finally(lab):
    script = "try { 'started'; Start-Sleep 600 } finally { Write-Host 'cleaned' }"
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "stdin": subprocess.DEVNULL}
    with subprocess.Popen(argv(lab, "-c", script), text=True, **pipes) as shell:
        assert shell.stdout.readline() == "started\n"
        shell.send_signal(signal.SIGINT)
        out, err = shell.communicate(timeout=ANSWERED_WITHIN_S)

    assert (shell.returncode, out) == (EXIT_FAILED, "cleaned\n")
    assert "interrupted" in err


def test_terminal_gets_powershells_console_with_the_clusters_prompt(lab, tmp_path):
    screen, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (40, 120))
    modes = termios.tcgetattr(terminal)
    modes[0] &= ~termios.ICRNL  # Enter stays Enter, even if the line editor is not reading yet
    termios.tcsetattr(terminal, termios.TCSANOW, modes)
    env = {**os.environ, "TERM": "xterm", "XDG_DATA_HOME": str(tmp_path)}

    def type_after(prompt, line):
        shown = b""
        while prompt not in shown:
            assert select.select([screen], [], [], SHOWN_WITHIN_S)[0], shown
            shown += (chunk := os.read(screen, 4096))
            os.write(screen, b"\x1b[1;1R" * chunk.count(b"\x1b[6n"))  # the cursor's position
        os.write(screen, line + b"\r")

    shell = subprocess.Popen(argv(lab), env=env, stdin=terminal, stdout=terminal, stderr=terminal)
    try:
        type_after(b"PS C1> ", b"Enter-PSSession node2")
        type_after(b"[node2]: PS C1> ", b'"on $env:COMPUTERNAME"')
        type_after(b"on node2", b"")
    finally:
        shell.terminate()
        shell.wait(ANSWERED_WITHIN_S)
        os.close(screen)
        os.close(terminal)


def test_standalone_pwsh_gets_the_modules_and_windows_emulation(lab):
    assert call(lab.url, "shell", "--module-path").code == EXIT_OK
    script = f"""
        $null = Get-Item /  # loads the real Restart-Computer
        (Get-WindowsFeature Hyper-V).Installed, $env:COMPUTERNAME, (mkdir C:\\own -Force).Name
        {POWER_CMDLETS}.ImplementingType.Namespace
        [powershell]::Create().AddScript('{POWER_CMDLETS}.ImplementingType.Namespace').Invoke()
        Invoke-Command node2 {{ {POWER_CMDLETS}.ImplementingType.Namespace }}
    """
    command = f"(& {{ {script} }}).ForEach([string]) | ConvertTo-Json"
    env = {**os.environ, **OFFLINE, "PSModulePath": str(MODULES), "HVLAB_API": lab.url}

    done = subprocess.run(
        [find_pwsh(), "-NoProfile", "-Command", command], env=env, capture_output=True, check=False
    )

    assert not done.stderr, done.stderr.decode()
    assert json.loads(done.stdout) == ["True", "node1", "own", *["Hvlab.Windows"] * 6]
