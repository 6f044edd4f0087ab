"""What scripts and compiled code see of the node: its variables, its name and its drive C:."""

import os
import subprocess

import pytest

from lab.deploy.pwsh.install import OFFLINE, require_pwsh
from tests.cli.fake_api import FakeApi, serving
from tests.support.pwsh import ANSWERED_WITHIN_S, PowerShell, needs_pwsh
from windows.pwsh.io.build import MODULES

pytestmark = needs_pwsh

COMPILED = r"""
Add-Type -ReferencedAssemblies ([Hvlab.Node].Assembly.Location), System.Collections @'
using System; using System.IO; using System.Collections.Generic;
public class Recorder : Hvlab.Windows.DriveFilter {
    public List<string> Calls = new();
    void Note(string call) {
        Calls.Add(call);
        if (call.Contains("busy")) throw new IOException("it is busy", unchecked((int)0x80070020));
    }
    public override void Delete(string path) => Note($"delete {path}");
    public override bool Move(string a, string b) { Note($"move {a} {b}"); return false; }
    public override bool Copy(string a, string b) { Note($"copy {a} {b}"); return false; }
    public override void Grow(string path, long size) => Note($"grow {path} {size}");
    public static string Read(string path) => File.ReadAllText(path);
    public static void Create(string path) => Directory.CreateDirectory(path);
    public static string Host() => Environment.MachineName;
}
'@
"""


@pytest.fixture(scope="module")
def server():
    with serving(FakeApi()) as fake:
        remote = {"member": True, "failover_clustering": True}
        remote["remote_management"] = {"PowerShell": True}
        remote["release"] = {"title": "2012 R2", "version": "6.3.9600"}
        nodes = ("node1", "node2")
        fake.respond("GET /installations", (200, [{"node": node, **remote} for node in nodes]))
        members = [{"name": node} for node in nodes]
        fake.respond("GET /clusters", (200, [{"name": "C1", "nodes": members}]))
        yield fake


@pytest.fixture(scope="module")
def drives(tmp_path_factory):
    folder = tmp_path_factory.mktemp("drives")
    (folder / "nodes/node1/hvlab-drives/D").mkdir(parents=True)
    return folder


@pytest.fixture(scope="module")
def session(server, drives):
    environ = {**os.environ, "twin": "lower", "TWIN": "upper"}
    with PowerShell(server.url, default_node="node1", drives=drives, environ=environ) as ps:
        ps(COMPILED)
        yield ps


@pytest.fixture
def ps(session):
    r"""A session whose C:\Temp has only Sub\File.txt."""
    session(r"Remove-Item C:\Temp\* -Recurse; $null = New-Item C:\Temp\Sub\File.txt -V text -Force")
    return session


@pytest.fixture
def outside(tmp_path):
    (tmp_path / "secret").write_text("outside")
    return tmp_path


def test_variable_names_ignore_case(ps):
    assert ps("$env:computername; $env:SYSTEMROOT; $env:os") == [
        "node1",
        r"C:\Windows",
        "Windows_NT",
    ]
    assert ps("$env:Mixed = 'a'; $env:MIXED += 'b'; (dir env:mix*).Name; printenv Mixed") == [
        "Mixed",
        "ab",
    ]
    assert ps("""
        [Environment]::SetEnvironmentVariable('mixed', 'c')
        [Environment]::ExpandEnvironmentVariables('%mIXED% %unset%')
        Remove-Item env:mixed; Test-Path env:Mixed
    """) == ["c %unset%", False]


def test_variables_inherited_in_two_spellings_stay_apart(ps):
    assert ps("$env:twin; $env:TWIN") == ["lower", "upper"]


def test_folders_in_variables_exist(ps):
    names = [
        "TEMP",
        "APPDATA",
        "LOCALAPPDATA",
        "ProgramData",
        "ProgramFiles",
        "PUBLIC",
        "USERPROFILE",
        "windir",
    ]
    assert all(ps.one(f"Test-Path $env:{name} -PathType Container") for name in names)


def test_windows_style_edit_of_path_keeps_shutdown_shadowed(ps):
    before, after, shell = ps(r"""
        $path = $env:PATH; (Get-Command shutdown).Source
        $env:Path = "C:\a;$env:Path;C:\b"; (Get-Command shutdown).Source; sh -c 'echo found'
        $env:PATH = $path
    """)
    assert (os.path.normpath(after), shell) == (before, "found")


def test_dotnet_describes_the_node(ps):
    assert ps("""
        [Environment]::MachineName; [Recorder]::Host(); [Net.Dns]::GetHostName()
        [Net.NetworkInformation.IPGlobalProperties]::GetIPGlobalProperties().DomainName
        [System.Environment]::OSVersion.VersionString; [Environment]::UserName
    """) == [*["node1"] * 3, "hvlab.test", "Microsoft Windows NT 6.3.9600.0", "Administrator"]


@pytest.mark.parametrize(
    "script",
    [
        r"Get-Content c:\temp\SUB\file.TXT",
        r"[IO.File]::ReadAllText('c:\temp\SUB\file.TXT')",
        r"[IO.File]::ReadAllText('C:/../Temp/none/../Sub\File.txt')",
        r"[Recorder]::Read('C:\..\..\temp\sub/file.txt')",
        r"$r = New-Object IO.StreamReader C:\TEMP\sub\File.txt; $r.ReadToEnd(); $r.Close()",
        r"Push-Location c:\temp\sub; /bin/cat File.txt; Pop-Location",
        r"$null = ni C:\Temp\in -Type SymbolicLink -Target C:\temp\sub; cat C:\Temp\in\file.txt",
    ],
)
def test_file_is_found_in_any_case_and_by_any_caller(ps, script):
    assert ps(script) == ["text"]


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (r"(Get-ChildItem C:\Temp -Recurse -File).FullName", r"C:\Temp\Sub\File.txt"),
        (r"(Get-Item C:\Temp\Sub\File.txt).DirectoryName", r"C:\Temp\Sub"),
        (r"(Get-Item C:\Temp).Parent.FullName", "C:\\"),
        (r"(New-Object IO.FileInfo C:\Temp\Sub\File.txt).Name", "File.txt"),
        (r"([IO.FileInfo]'D:\a\b.txt').BaseName", "b"),
        (r"([IO.FileInfo]'D:\b.txt').DirectoryName", "D:\\"),
        (r"([IO.FileInfo]'Q:\a\b.txt').DirectoryName", r"Q:\a"),
        (r"([IO.FileInfo]'Q:\a\b.txt').FullName", r"Q:\a\b.txt"),
        (r"([IO.DirectoryInfo]'\\node2\c$\a\b').Parent.FullName", r"\\node2\c$\a"),
        (r'"$(New-Item C:\Temp\a)"', r"C:\Temp\a"),
        (r'"$(mkdir C:\Temp\a)"', r"C:\Temp\a"),
        (r'"$(Get-ChildItem C:\Temp\Sub)"', r"C:\Temp\Sub\File.txt"),
        (r"Get-ChildItem C:\Temp -Recurse -File -Name", r"Sub\File.txt"),
        (r"(dir (Get-Item C:\Temp\Sub).PSParentPath).FullName", r"C:\Temp\Sub"),
        (r"(dir C:\Temp -Recurse -OutVariable all | select -First 1).Name + $all.Count", "Sub1"),
        (r"(Resolve-Path C:\Temp\S*).Path", r"C:\Temp\Sub"),
        (r"Convert-Path C:\Temp", r"C:\Temp"),
        (r"Join-Path C:\Temp a", r"C:\Temp\a"),
        (r"Split-Path C:\Temp\a\b", r"C:\Temp\a"),
        (r"Split-Path \\server\share\a", r"\\server\share"),
        (r"[IO.Directory]::GetFiles('C:\Temp', '*', 'AllDirectories')", r"C:\Temp\Sub\File.txt"),
        (r"[IO.Path]::Combine('a', 'C:\b', 'c')", r"C:\b\c"),
        (r"[IO.Path]::GetDirectoryName('C:\a')", "C:\\"),
        (r"[IO.Path]::GetFileNameWithoutExtension('C:\a.b\c.vhd')", "c"),
        (r"[IO.Path]::GetFullPath('C:\a\..\..\b')", r"C:\b"),
        (r"[IO.Path]::GetRelativePath('C:\a\b', 'c:\A\c')", r"..\c"),
        (r"[IO.Path]::GetTempPath() -eq $env:TEMP + '\'", True),
        ("Join-Path /usr bin", "/usr/bin"),
        ("[IO.Path]::Combine('/usr', 'bin')", "/usr/bin"),
        ("[IO.Path]::GetDirectoryName('/usr/bin')", "/usr"),
        ("(Get-Item /usr).FullName", "/usr"),
        ("Test-Path /USR", False),
    ],
)
def test_path_comes_back_in_the_style_of_its_drive(ps, script, expected):
    assert ps(script) == [expected]


def test_names_keep_their_case_and_can_change_it(ps, drives):
    ps(r"[Recorder]::Create('c:\temp\sub\New\Deep'); Rename-Item C:\temp\sub\file.txt FILE.txt")
    temp = drives / "nodes/node1/Temp"
    paths = sorted(str(path.relative_to(temp)) for path in temp.rglob("*"))
    assert paths == ["Sub", "Sub/FILE.txt", "Sub/New", "Sub/New/Deep"]


@pytest.mark.parametrize(
    "script",
    [
        r"Rename-Item C:\Temp\Sub\File.txt c:\temp\sub\New.txt",
        r"Rename-Item C:\Temp\Sub\File.txt .\New.txt",
        r"dir C:\Temp\Sub | ren -NewName { $_.FullName.Replace('File', 'New') }",
    ],
)
def test_new_name_may_be_a_path_in_the_same_folder(ps, script):
    assert ps(rf"{script}; dir C:\Temp\Sub -Name") == ["New.txt"]


@pytest.mark.parametrize("name", [r"C:\Temp\New.txt", r"..\New.txt", r"D:\New.txt"])
def test_new_name_in_another_folder_is_refused(ps, name):
    assert ps.run(rf"Rename-Item C:\Temp\Sub\File.txt {name}").errors
    assert ps(r"(dir C:\Temp -Recurse).Name") == ["Sub", "File.txt"]


def test_errors_name_the_windows_path(ps):
    for script in (r"Get-Item C:\none\a", r"[IO.File]::ReadAllText('C:\none\a')"):
        assert r"'C:\none\a'" in ps.run(script).errors[0]["message"]
    assert r"'E:\a'" in ps.run(r"[IO.File]::WriteAllText('E:\a', '')").errors[0]["message"]


@pytest.mark.parametrize(
    "script",
    [
        r"New-Item C:\Temp\Sub -ItemType Directory",
        r"New-Item C:\Temp\Sub -ItemType Directory -ErrorAction Stop",
        r"Copy-Item C:\Temp\Sub\File.txt C:\Temp\Sub\File.txt",
        r"Move-Item C:\Temp\Sub C:\Temp\Sub\Inner",
    ],
)
def test_errors_that_the_provider_writes_name_the_windows_path(ps, drives, script):
    (error,) = ps.run(script).errors
    assert r"C:\Temp\Sub" in error["message"]
    assert str(drives) not in error["message"]


def test_archive_cmdlets_work_on_the_drive(ps):
    assert ps(r"""
        Compress-Archive C:\Temp\Sub C:\Temp\a.zip; Expand-Archive C:\Temp\a.zip C:\Temp\out
        Get-Content C:\Temp\out\Sub\File.txt
    """) == ["text"]


@pytest.mark.parametrize("slash", ["\\", "/"])
def test_dots_do_not_leave_the_drive(ps, outside, slash):
    path = f"C:/Temp{'/..' * 20}{outside}/secret".replace("/", slash)
    assert ps(f"[IO.File]::Exists('{path}'); [IO.Path]::Exists('{path}')") == [False] * 2
    result = ps.run(f"Get-Content '{path}'")
    assert result.errors
    assert not result.output


def test_removing_a_path_above_the_root_removes_nothing(ps):
    assert ps.run(r"Remove-Item C:\..\other -Recurse -Force").errors
    assert ps.one(r"Test-Path C:\Temp\Sub\File.txt")


@pytest.mark.parametrize(
    "script",
    [
        r"Get-Content C:\Temp\folder\secret",
        r"Get-Content C:\Temp\file",
        r"Get-Content C:\Temp\relative\secret",
        r"Get-Content C:\Temp\circle",
        r"Get-ChildItem C:\Temp\neighbour\Temp",
        r"[Recorder]::Read('c:\temp\FILE')",
        r"Set-Content C:\Temp\file changed",
        r"Set-Content C:\Temp\dangling new",
        r"Copy-Item C:\Temp\Sub\File.txt C:\Temp\folder\new",
        r"[IO.File]::Delete('C:\Temp\folder\secret')",
        r"[IO.Directory]::CreateDirectory('C:\Temp\folder\new')",
        r"New-Item C:\Temp\hard -Type HardLink -Target $secret",
    ],
)
def test_links_do_not_leave_the_drive(ps, drives, outside, script):
    temp = drives / "nodes/node1/Temp"
    (drives / "nodes/node2/Temp").mkdir(parents=True, exist_ok=True)
    for name, target in {
        "folder": outside,
        "file": outside / "secret",
        "dangling": outside / "new",
        "relative": os.path.relpath(outside, temp),
        "circle": "circle",
        "neighbour": "../../node2",
    }.items():
        (temp / name).symlink_to(target)
    result = ps.run(f"$secret = '{outside}/secret'; {script}")
    assert result.errors
    assert not result.output
    ps(r"Remove-Item C:\Temp\* -Recurse -Force")
    assert not list(temp.iterdir())
    assert {path.name: path.read_text() for path in outside.iterdir()} == {"secret": "outside"}


def filtered(ps, script):
    """Return the calls that the filter saw, and the errors."""
    result = ps.run(f"""
        $before = [Hvlab.Windows.FileCalls]::Filter; $recorder = [Recorder]::new()
        [Hvlab.Windows.FileCalls]::Filter = $recorder
        try {{ {script} }}
        finally {{ [Hvlab.Windows.FileCalls]::Filter = $before; $recorder.Calls }}
    """)
    return result.output, [error["message"] for error in result.errors]


def test_filter_sees_copy_move_and_delete(ps):
    script = r"cp c:\temp\sub\file.txt C:\temp\a; mv C:\temp\a C:\temp\b; rm C:\TEMP\B"
    calls = [r"copy C:\Temp\Sub\File.txt C:\Temp\a", r"grow C:\Temp\a 4"]
    calls += [r"move C:\Temp\a C:\Temp\b", r"delete C:\Temp\b"]
    assert filtered(ps, script) == (calls, [])


@pytest.mark.parametrize(
    "script",
    [
        r"Copy-Item C:\Temp\Sub\File.txt C:\Temp\busy",
        r"Move-Item C:\Temp\Sub\File.txt C:\Temp\busy",
        r"Move-Item C:\Temp\Sub C:\Temp\busy",
        r"[IO.File]::Move('C:\Temp\Sub\File.txt', 'C:\Temp\busy', $true)",
    ],
)
def test_refused_call_fails_with_the_filters_message_and_changes_nothing(ps, script):
    calls, errors = filtered(ps, script)
    assert len(calls) == 1
    assert "it is busy" in errors[0]
    assert ps(r"(dir C:\Temp -Recurse).Name") == ["Sub", "File.txt"]


OVERWRITES = [
    "Copy-Item $from $to",
    "(Get-Item $from).CopyTo($to, $true)",
    "Move-Item $from $to -Force",
    "[IO.File]::Move($from, $to, $true)",
    r"[IO.File]::Replace($from, $to, 'C:\Temp\backup')",
]


@pytest.mark.parametrize("command", OVERWRITES)
@pytest.mark.parametrize("is_outside", [False, True])
def test_file_is_overwritten_only_if_the_filter_agrees(ps, tmp_path, command, is_outside):
    target = tmp_path / "busy" if is_outside else r"C:\Temp\busy"
    paths = rf"$from, $to = 'C:\Temp\Sub\File.txt', '{target}'"
    ps(rf"{paths}; 'the old one' > $to; 'older' > C:\Temp\backup")
    read = rf"{paths}; Get-Content $to, C:\Temp\backup; dir C:\Temp, '{tmp_path}' -Hidden -Name"

    _, (error,) = filtered(ps, f"{paths}; {command}")
    assert "it is busy" in error
    assert ps(read) == ["the old one", "older"]

    ps(f"{paths}; $null = {command}")
    assert ps(read) == ["text", "the old one" if "Replace" in command else "older"]


def test_copy_keeps_the_time_of_its_source_and_spares_an_open_target(ps):
    assert ps(r"""
        (Get-Item C:\Temp\Sub\File.txt).LastWriteTime = '2001-06-01'
        (Copy-Item C:\Temp\Sub\File.txt C:\Temp\a -PassThru).LastWriteTime.Year
        'new' > C:\Temp\b; $open = [IO.File]::OpenRead('C:\Temp\a')
        try { [IO.File]::Copy('C:\Temp\b', 'C:\Temp\a', $true) } catch { 'refused' }
        $open.Close(); Get-Content C:\Temp\a
    """) == [2001, "refused", "text"]


def test_other_runspaces_and_processes_have_the_boundary(ps):
    assert ps(r"""
        $probe = { "$env:computername $([Environment]::MachineName) $((gi c:\TEMP).FullName)" }
        [powershell]::Create().AddScript($probe).Invoke()
        Invoke-Command node2 $probe
        Set-Content C:\Temp\probe.ps1 $probe; powershell.exe -NoProfile -File c:\temp\PROBE.ps1
    """) == [r"node1 node1 C:\TEMP", r"node2 node2 C:\TEMP", r"node1 node1 C:\TEMP"]


@pytest.mark.slow
def test_import_installs_the_boundary_in_a_running_pwsh(server, drives):
    script = rf"""
        $null = [IO.Path]::Combine('C:\a', 'b'); Import-Module {MODULES}/ServerManager
        $env:computername; [Net.Dns]::GetHostName(); [IO.Path]::Combine('C:\a', 'b')
        (Get-Item c:\temp).FullName; Join-Path C:\a b
    """
    env = {**os.environ, **OFFLINE, "HVLAB_API": server.url, "HVLAB_DRIVES": str(drives)}
    done = subprocess.run(
        [require_pwsh(), "-NoProfile", "-Command", script],
        env=env, capture_output=True, text=True, timeout=ANSWERED_WITHIN_S, check=False,
    )  # fmt: skip
    assert done.stderr == ""
    assert done.stdout.split() == ["node1", "node1", r"C:\a\b", r"C:\temp", r"C:\a\b"]


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (r"Get-Content \\NODE1\c$\temp\sub\file.txt", "text"),
        (r"'\\localhost\C$\Temp\Sub\File.txt' | Get-Item | Get-Content", "text"),
        (r"(dir \\node1\c$\Temp\S*\*.txt).FullName", r"\\node1\c$\Temp\Sub\File.txt"),
        (r"dir \\node1\c$\Temp -Recurse -File | % { cat $_ }", "text"),
        (r"[IO.File]::ReadAllText('\\node1\c$\Temp\Sub\File.txt')", "text"),
        (r"[Recorder]::Read('\\node1\c$\Temp\Sub\File.txt')", "text"),
        (r"cat \\node1\c$\..\..\Temp\Sub\File.txt", "text"),
        (r"$null = New-PSDrive Z FileSystem \\node1\c$\Temp; cat Z:\Sub\File.txt", "text"),
        (r"'7' > \\node1\c$\Temp\a.ps1; & \\node1\c$\Temp\a.ps1", 7),
        (r"ren \\node1\c$\Temp\Sub\File.txt b; dir C:\Temp\Sub -Name", "b"),
        (r"rm \\node1\c$\Temp\Sub -Recurse; Test-Path C:\Temp\Sub", False),
        (r"Test-Path \\node2\admin$\System32", True),
        (r"Join-Path \\node2\c$ Temp\a", r"\\node2\c$\Temp\a"),
        (r"Test-Path \\node2\d$", False),
        (r"Test-Path \\usr\bin", False),
        (r"'a' > D:\A.txt; (dir d:\).FullName", r"D:\A.txt"),
        (r"[IO.File]::WriteAllText('D:\..\A.txt', 'b'); cat \\node1\d$\a.txt", "b"),
    ],
)
def test_shares_and_further_drives_lead_to_the_nodes_folders(ps, script, expected):
    assert ps(script) == [expected]


def test_folder_is_copied_to_another_node(ps, drives):
    ps(r"mkdir \\node2\c$\In\Box; Copy-Item C:\Temp\Sub \\node2\c$\in\box -Recurse")

    assert (drives / "nodes/node2/In/Box/Sub/File.txt").read_text() == "text"


def test_no_share_leads_out_of_the_lab(ps, drives, outside):
    (drives / "nodes/node1/Temp/link").symlink_to(outside)
    tail = str(outside).replace("/", "\\")
    for folder in (r"\\node1\c$\Temp\link", "\\" + tail, "\\" + r"\.." * 20 + tail):
        assert ps.run(rf"Get-Content '{folder}\secret'").output == []
        assert ps.run(rf"New-Item '{folder}\new' -Force").errors
        assert ps.run(rf"[IO.File]::WriteAllText('{folder}\new', '')").errors

    assert [path.name for path in outside.iterdir()] == ["secret"]


@pytest.mark.parametrize(
    "folder", [r"C:\Temp", r"\\node1\c$\Temp", r"\\node2\admin$", "{drives}/nodes/node1/Temp"]
)
def test_dots_do_not_leave_the_drive_or_share_of_any_folder(ps, drives, outside, folder):
    (outside / "run.ps1").write_text("'outside'")
    up = f"{'../' * 20}{str(outside)[1:]}"
    for script in (
        "Get-Content $up/secret",
        "Get-Content a/$up/secret",
        "Get-Content $folder/$up/secret",
        "Get-Content FileSystem::$folder/$up/secret",
        "Get-Content (Join-Path $folder $up/secret -Resolve)",
        "Split-Path $folder/$up/secret -Resolve -Leaf",
        "(Get-ChildItem $folder -Filter $up/*).Name",
        '[IO.File]::ReadAllText("$folder/$up/secret")',
        r"""Remove-Item "$up/secret".Replace('/', '\')""",
        "Set-Location $up; Get-Content secret",
        "New-Item $folder -Name $up/new",
        "mkdir $folder -Name $up/new",
        "'text' > $up/new",
        "& $up/run.ps1",
    ):
        result = ps.run(f"""
            $folder, $up = '{folder.format(drives=drives)}', '{up}'; Push-Location $folder
            try {{ {script} }} finally {{ Pop-Location }}
        """)
        assert result.errors, script
        assert not any(result.output), script
    assert sorted(path.name for path in outside.iterdir()) == ["run.ps1", "secret"]


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("$PWD.Path", r"\\node1\c$\Temp\Sub"),
        ("(Resolve-Path F*).Path", r"\\node1\c$\Temp\Sub\File.txt"),
        (r"(dir ..\*\*.txt).FullName", r"\\node1\c$\Temp\Sub\File.txt"),
        (r"Get-Content (Resolve-Path ..\Sub\File.txt -Relative)", "text"),
        (r"Get-Content ..\..\..\..\Temp\Sub\File.txt", "text"),
        (r"Join-Path $PWD ..\..\..\Temp\S* -Resolve", r"\\node1\c$\Temp\Sub"),
        (r"cd ..\..\..; cd Temp; $PWD.Path", r"\\node1\c$\Temp"),
        (r"Push-Location C:\; Pop-Location; cd ..\..\..\Temp; $PWD.Path", r"\\node1\c$\Temp"),
        ("cd /usr; cd ..; $PWD.Path", "/"),
        (r"$null -eq (Get-Item ..\..).Parent", True),
        ("@(Get-PSDrive | Where-Object Name -like *node1*).Count", 0),
    ],
)
def test_relative_paths_on_a_share_stop_at_its_root(ps, script, expected):
    start = r"Push-Location \\node1\c$\Temp\Sub"

    assert ps(f"{start}; try {{ {script} }} finally {{ Pop-Location }}") == [expected]


def test_dots_after_a_scripts_folder_or_in_a_nested_shell_stop_at_the_root(ps):
    assert ps(r"""
        'cat $PSScriptRoot\..\..\Temp\Sub\File.txt; cat ..\..\Temp\Sub\File.txt' > C:\Temp\a.ps1
        Push-Location C:\Temp; powershell -NoProfile -File C:\Temp\a.ps1; Pop-Location
    """) == ["text", "text"]


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("Set-ExecutionPolicy Bypass -Scope Process -Force; Get-ExecutionPolicy", ["Bypass"]),
        (r"dir C:\Temp -Recurse -File | Unblock-File; Unblock-File C:\Temp\Sub\*", []),
        (r"(Get-Acl C:\Temp).Owner", [r"BUILTIN\Administrators"]),
        (r"'#Requires -PSEdition Desktop', 1 > C:\Temp\a.ps1; C:\Temp\a.ps1", [1]),
        (r"[byte]255 | Set-Content C:\Temp\a -Encoding Byte; cat C:\Temp\a -Encoding Byte", [255]),
    ],
)
def test_usual_lines_of_windows_scripts_run(ps, script, expected):
    result = ps.run(script)

    assert (result.output, result.errors, result.warnings) == (expected, [], [])


@pytest.mark.parametrize(
    "arguments",
    [r"C:\Temp\Sub\File.txt C:\Temp\File.txt", r"\\node1\c$\Temp\Sub\*.txt C:\Temp -Priority High"],
)
def test_bits_copies_between_paths(ps, arguments):
    ps(f"Import-Module BitsTransfer; Start-BitsTransfer {arguments}")

    assert ps(r"Get-Content C:\Temp\File.txt") == ["text"]


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (r"C:\Temp\Missing.txt C:\Temp\Sub", "copy-failed"),
        (r"C:\Temp\Sub C:\Temp\Folder", "copy-failed"),
        (r"C:\Temp\Sub\File.txt C:\Temp\Missing\File.txt", "copy-failed"),
        (r"C:\Temp\Sub\File.txt C:\Temp\a, C:\Temp\b", "bad-request"),
    ],
)
def test_bits_reports_a_copy_that_fails(ps, arguments, code):
    result = ps.run(f"Start-BitsTransfer {arguments}")

    assert [error["code"] for error in result.errors] == [code]


def test_task_scheduler_ends_a_script_that_does_not_catch_its_error(ps):
    call = "$scheduler = New-Object -ComObject 'Schedule.Service'"
    result = ps.run(f"function Run {{ {call}; 'polls' }}; Run; 'goes on'")

    assert (result.output, result.exit_code) == ([], 1)
    assert ps(f"try {{ {call} }} catch {{ 'caught' }}") == ["caught"]
