"""File cmdlets on virtual disks, real disks and exports, in one lab and one pwsh."""

import os
import tempfile
from pathlib import Path

import pytest

from lab.deploy.worker_probe import workers
from tests.support import real_disks
from tests.support.needs import needs_program
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]
needs_qemu_img = needs_program("qemu-img", "qemu-utils")

TOPOLOGY = """\
name: files
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 128MiB}
  node2: {memory: 32MiB}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 128MiB, use: volume}, {name: data2, size: 64MiB, use: volume}]
"""
V1, V2 = r"C:\ClusterStorage\Volume1", r"C:\ClusterStorage\Volume2"
IN_USE, NO_SPACE = "being used by another process", "not enough space"
SETUP = rf"""
    foreach ($name in 'running', 'frozen') {{
        New-VM $name 1MB -Path {V1} -NewVHDPath {V1}\$name\os.vhd -NewVHDSizeBytes 1MB
    }}
    Start-VM running; Checkpoint-VM frozen
    New-VHD {V1}\parent.vhd 1MB; New-VHD {V1}\child.vhd -ParentPath {V1}\parent.vhd
    New-VHD {V1}\free.vhd 2MB; New-VHD {V1}\other.vhdx 1MB; New-VHD C:\Temp\large.vhd 80MB -Fixed
    New-VHD {V2}\disk.vhd 3MB; New-VHD C:\Temp\disk.vhd 3MB; New-Item C:\Temp\empty.txt
    Set-Content C:\Temp\text.txt, C:\Temp\file.vhd, C:\Temp\backup, {V2}\file.vhd keep
    Set-Content $outside/file.vhd keep
    $file = [IO.File]::Create('C:\Temp\large.bin'); $file.SetLength(80MB); $file.Close()
    $global:configuration = (Get-Item '{V1}\frozen\Virtual Machines\*').FullName
"""

COPIES = ["Copy-Item $from $to -Force", "[IO.File]::Copy($from, $to, $true)"]
MOVES = ["Move-Item $from $to -Force", "[IO.File]::Move($from, $to, $true)"]
REPLACE = r"[IO.File]::Replace($from, $to, 'C:\Temp\backup')"

FILES = [r"C:\Temp\file.vhd", rf"{V2}\file.vhd"]
DISKS = [r"C:\Temp\disk.vhd", rf"{V2}\disk.vhd"]
NEW = [r"C:\Temp\new.vhd", rf"{V2}\new.vhd"]
OUTSIDE = ["$outside/file.vhd", "$outside/new.vhd"]
NEEDED = [rf"{V1}\running\os.vhd", rf"{V1}\frozen\os.vhd", rf"{V1}\parent.vhd", "$configuration"]

REFUSALS = [
    # source, destinations, commands, cause
    (rf"{V1}\running\os.vhd", FILES + DISKS + NEW, COPIES + MOVES, IN_USE),
    (rf"{V1}\frozen\os.vhd", FILES + DISKS + NEW, COPIES + MOVES, IN_USE),
    (rf"{V1}\parent.vhd", FILES + DISKS + NEW, MOVES, IN_USE),
    (rf"{V1}\parent.vhd", FILES, [REPLACE], IN_USE),
    ("$configuration", FILES + NEW + OUTSIDE, MOVES, IN_USE),
    (rf"{V1}\free.vhd", NEEDED, COPIES + MOVES, IN_USE),
    (rf"{V1}\free.vhd", OUTSIDE, COPIES + MOVES, "cannot leave drive C:"),
    (rf"{V1}\free.vhd", DISKS, [REPLACE], "is a virtual disk"),
    (rf"{V1}\free.vhd", FILES + DISKS, ["Move-Item $from $to"], "already exists"),
    (rf"{V1}\free.vhd", FILES + DISKS, ["[IO.File]::Copy($from, $to)"], "already exists"),
    (rf"{V1}\other.vhdx", FILES + DISKS + NEW, COPIES + MOVES, "convert it"),
    (r"C:\Temp\text.txt", DISKS, COPIES + MOVES, "is no virtual disk"),
    (r"C:\Temp\empty.txt", DISKS, COPIES + MOVES, "is no virtual disk"),
    ("$outside/file.vhd", DISKS, COPIES + MOVES, "is no virtual disk"),
    (r"C:\Temp\large.vhd", [FILES[1], DISKS[1], NEW[1]], COPIES + MOVES, NO_SPACE),
    (r"C:\Temp\large.bin", [FILES[1], NEW[1]], COPIES + MOVES, NO_SPACE),
    ("", NEEDED, ["Remove-Item $to -Force", "Rename-Item $to renamed.vhd"], IN_USE),
    (rf"{V1}\free.vhd", FILES, ["New-VHD $to 1MB", "Convert-VHD $from $to"], "already exists"),
]


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """The folder with the node's drive C:, and with a folder outside the lab."""
    folder = tmp_path_factory.mktemp("files")
    (folder / "outside").mkdir()
    return folder


@pytest.fixture(scope="module")
def ps(lab, files):
    with PowerShell(lab.api, default_node="node1", drives=files / "c", environ=lab.env) as ps:
        ps(f"$global:outside = '{files}/outside'; & {{ {SETUP} }} | Out-Null")
        yield ps


def state_of(ps, files):
    """Return the lab's disks, and the identity and first bytes of each file and folder."""
    state = {"disks": ps(r'Get-VHD C:\* | ForEach-Object { "$($_.Path) $($_.Size)" }')}
    for path in (*files.glob("c/*/**/*"), *files.glob("outside/*")):
        state[path] = [path.stat().st_ino, path.stat().st_mode]
        if path.is_file():
            with path.open("rb") as file:
                state[path].append(file.read(32))
    return state


def refusal_of(ps, script):
    errors = ps.run(script).errors
    assert len(errors) == 1, (script, errors)
    return errors[0]["message"]


@pytest.mark.parametrize(("source", "destinations", "commands", "cause"), REFUSALS)
def test_refusal_gives_its_cause_and_changes_nothing(
    ps, files, source, destinations, commands, cause
):
    before = state_of(ps, files)
    for destination in destinations:
        for command in commands:
            script = f'$from, $to = "{source}", "{destination}"; {command}'
            assert cause in refusal_of(ps, script), script
            assert state_of(ps, files) == before, script


@pytest.mark.parametrize("command", COPIES + MOVES)
@pytest.mark.parametrize("make_target", ["Set-Content $to old", "$null = New-VHD $to 1MB"])
def test_disk_overwrites_a_file_or_a_disk(ps, command, make_target):
    assert ps(rf"""
        $from, $to = 'C:\Temp\from.vhd', '{V2}\to.vhd'; $null = New-VHD $from 5MB
        {make_target}; {command}; (Get-VHD $to).Size; Test-Path $from
        Remove-Item C:\Temp\from.*, $to; Get-VHD {V2}\to.*
    """) == [5 << 20, command in COPIES]


@pytest.mark.skipif(not os.access("/dev/shm", os.W_OK), reason="needs a second file system")
@pytest.mark.parametrize("command", COPIES + MOVES)
def test_file_overwrites_a_file_on_another_file_system(ps, command):
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        paths = r"C:\Temp\near", f"{folder}/far"
        for source, target in (paths[::-1], paths):
            assert ps(f"""
                $from, $to = '{source}', '{target}'; 'new' > $from; 'the old one' > $to
                {command}; Get-Content $to; Test-Path $from
            """) == ["new", command in COPIES]
        assert [path.name for path in Path(folder).iterdir()] == ["far"]


def test_folder_moves_with_all_its_disks_or_with_none(ps, files):
    ps(r"'a', 'b' | ForEach-Object { $null = New-VHD C:\Pair\$_.vhd 36MB -Fixed }")
    ps(r"'text' > C:\Pair\note.txt; Mount-VHD C:\Pair\b.vhd -NoDriveLetter")
    before = state_of(ps, files)

    assert IN_USE in refusal_of(ps, r"Rename-Item C:\Pair Other")
    assert state_of(ps, files) == before
    ps(r"Dismount-VHD C:\Pair\b.vhd")
    assert "b.vhd" in refusal_of(ps, r"Rename-Item C:\Pair\b.vhd b.vhd.new")
    assert ps.run(rf"Move-Item C:\Pair {V2}").errors  # either disk fits, but not both
    assert state_of(ps, files) == before


@pytest.mark.parametrize("root", [V1, r"C:\Temp"])
def test_disks_and_their_folders_take_the_names_that_windows_allows(ps, root):
    ps(rf"$null = New-VHD {root}\plan\x.vhdx -ParentPath {V1}\other.vhdx")
    for old, name, expected in [
        (r"plan\x.vhdx", "X.vhdx", r"plan\X.vhdx"),
        ("plan", "PLAN", r"PLAN\X.vhdx"),
        ("plan", "plan (old)", r"plan (old)\X.vhdx"),
        (r"plan (old)\x.vhdx", "x.vhdx.old", r"plan (old)\x.vhdx.old"),
        (r"plan (old)\x.vhdx.old", "x.vhdx", r"plan (old)\x.vhdx"),
    ]:
        assert ps(rf"""
            Rename-Item '{root}\{old}' '{name}'; (Get-ChildItem {root}\plan*\*).FullName
            $disk = Get-VHD {root}\plan*; $disk.Path; "$($disk.VhdFormat)"; Test-VHD $disk.Path
        """) == [rf"{root}\{expected}", rf"{root}\{expected}", "VHDX", True]


def test_renamed_export_is_read_in_place_and_imported_beside_the_original(ps, files):
    ps(rf"""
        $null = New-VM web 1MB -Path {V1} -NewVHDPath {V1}\web\os.vhd -NewVHDSizeBytes 1MB
        Start-VM web; Checkpoint-VM web; Save-VM web; Export-VM web C:\Backup
        Rename-Item C:\Backup\web monday; '{{}}' > C:\Backup\monday\notes.json
    """)
    assert ps(r"""
        $disk = Get-VHD 'C:\Backup\monday\Virtual Hard Disks\os.vhd'
        $disk.Size; $disk.BlockSize -gt 0; $disk.FileSize -eq (Get-Item $disk.Path).Length
        Test-VHD $disk.Path; (Convert-VHD $disk.Path C:\Temp\converted.vhd -Passthru).Size
        Get-VHD C:\Backup\*; Copy-Item C:\Backup\monday $outside -Recurse
    """) == [1 << 20, True, True, True, 1 << 20]
    copied = files / "outside/monday/Virtual Hard Disks/os.vhd"
    assert copied.read_bytes().startswith(b"conectix")

    assert "rename" in refusal_of(ps, r"Import-VM C:\Backup\monday -Copy")
    assert ps(rf"""
        foreach ($name in 'web2', 'web3') {{
            Import-VM C:\Backup\monday -Copy -GenerateNewId -VirtualMachinePath {V1} |
                Rename-VM -NewName $name
        }}
        ((Get-VM web*).Id | Select-Object -Unique).Count; (Start-VM web2 -Passthru).State
        Get-VMSnapshot web3 | Restore-VMSnapshot -Confirm:$false; (Start-VM web3 -Passthru).State
    """) == [3, "Running", "Running"]


@needs_qemu_img
@pytest.mark.parametrize(("make", "extension", "cause"), real_disks.UNUSABLE)
def test_unusable_real_disk_is_refused_with_its_cause(ps, files, make, extension, cause):
    make(files / f"c/nodes/node1/Temp/real{extension}")
    ps(r"Test-Path C:\Temp")
    before = state_of(ps, files)
    for command in (
        "Get-VHD $disk",
        "Test-VHD $disk",
        "Resize-VHD $disk 1GB",
        r"Convert-VHD $disk C:\Temp\new.vhd",
        rf"New-VHD C:\Temp\new{extension} -ParentPath $disk",
        "New-VM real 1MB -VHDPath $disk",
        "Add-VMHardDiskDrive frozen -Path $disk",
    ):
        message = refusal_of(ps, rf"$disk = 'C:\Temp\real{extension}'; {command}")
        assert cause in message, command
        assert "/" not in message, command
    assert state_of(ps, files) == before


@needs_qemu_img
def test_real_disk_is_adopted_only_when_it_is_used(ps, files):
    content = real_disks.intact(files / "c/nodes/node1/Temp/intact.vhdx")

    assert ps(r"""
        Resize-VHD C:\Temp\intact.vhdx 1GB -WhatIf
        Add-VMHardDiskDrive frozen -Path C:\Temp\intact.vhdx -WhatIf
        (Get-VHD C:\Temp\intact.vhdx).Size; Test-VHD C:\Temp\intact.vhdx
        Convert-VHD C:\Temp\intact.vhdx C:\Temp\from-intact.vhdx
        @(Get-VHD C:\Temp\intact.*).Count
    """) == [8 << 20, True, 0]
    assert (files / "c/nodes/node1/Temp/intact.vhdx").read_bytes() == content

    ps(r"Resize-VHD C:\Temp\intact.vhdx 16MB")
    assert ps(r"(Get-VHD C:\Temp\intact.*).Size") == [16 << 20]


@pytest.fixture(scope="module")
def export(ps):
    """The export of a VM with one disk, which no longer exists."""
    ps(rf"""
        $null = New-VM app 1MB -Path {V1} -NewVHDPath {V1}\app\disk1.vhd -NewVHDSizeBytes 1MB
        Export-VM app {V2}; Remove-VM app -Force; Remove-Item {V1}\app\disk1.vhd
    """)
    return rf"{V2}\app"


def test_refused_request_leaves_a_real_disk_as_it_was(ps, files, export):
    disk = r"C:\Temp\mine.vhd"
    ps(rf"Copy-Item {export}\disk1.vhd {disk}")
    before = state_of(ps, files)
    for command in (
        f"Add-VMHardDiskDrive running -ControllerType IDE -Path {disk}",
        f"Get-VMHardDiskDrive running | Set-VMHardDiskDrive -Path {disk}",
        f"New-VM second 1MB -Generation 2 -VHDPath {disk}",
        f"New-VM running 1MB -VHDPath {disk}",
        rf"New-VHD {V1}\free.vhd -ParentPath {disk}",
        f"Resize-VHD {disk} 1001",
        rf"Merge-VHD {V1}\child.vhd {disk}",
        rf"Convert-VHD {disk} {V1}\free.vhd -DeleteSource",
    ):
        (error,) = ps.run(command).errors
        assert error["code"] != "partly-done", command
        assert state_of(ps, files) == before, command

    ps(f"$null = New-VM second 1MB -VHDPath {disk}")
    assert ps(r"(Get-VHD C:\Temp\mine.*).Size") == [1 << 20]


@pytest.mark.parametrize(
    "reader",
    [
        "Get-Content $disk",
        "Get-FileHash $disk",
        "Format-Hex -Path $disk",
        "Select-String a $disk",
        r"Compress-Archive $disk C:\Temp\disk.zip -Force",
        "[IO.File]::ReadAllBytes($disk)",
        "(Get-Item $disk).OpenRead()",
    ],
)
def test_no_reader_gets_content_for_a_disk(ps, reader):
    result = ps.run(rf"$disk = '{V1}\parent.vhd'; {reader}")

    assert result.output == []
    assert result.errors
    assert "virtual disk file" in [gap["name"] for gap in result.gaps]


def test_import_beside_its_export_takes_other_names_and_leaves_the_export_whole(ps, export):
    exported = rf"Get-ChildItem {export} -Recurse -File | Get-FileHash | ForEach-Object Hash"
    before = ps(exported)

    disk = ps.one(rf"""
        (Import-VM {export} -Copy -VirtualMachinePath {V2} | Get-VMHardDiskDrive).Path
    """)
    ps(f"$null = Test-Path {disk}; Remove-VM app -Force; Remove-Item {disk}")

    assert disk == rf"{export}\app-disk1.vhd"
    assert ps(exported) == before


def test_no_move_or_export_puts_a_disk_and_a_file_at_one_path(ps, files):
    ps(rf"""
        $null = New-VM mover 1MB -Path {V1} -NewVHDPath {V1}\mover\os.vhd -NewVHDSizeBytes 1MB
        $null = New-Item {V2}\MOVER\OS.vhd, C:\VMs\mover\os.vhd -Value keep -Force
    """)
    before = state_of(ps, files)
    for command in (
        f"Move-VMStorage mover {V2}",
        r"Move-VMStorage mover C:\VMs",
        r"Move-VMStorage mover C:\VMs\mover",
        f"Export-VM mover {V1}",
    ):
        assert "already exists" in refusal_of(ps, command), command
    assert state_of(ps, files) == before


def test_failed_export_names_its_folder_as_windows_does(ps):
    ps(r"$null = New-VM twice 1MB -NoVHD; Export-VM twice C:\Twice")

    (error,) = ps.run(r"Export-VM twice C:\Twice").errors

    assert r" C:\Twice\twice already exists" in error["message"]
    ps("Remove-VM twice -Force")


def test_move_that_its_target_refuses_leaves_the_files_where_they_are(ps):
    ps(rf"$null = New-VM big 48MB -Path {V1} -NewVHDPath {V1}\big\os.vhd -NewVHDSizeBytes 1MB")

    (error,) = ps.run(f"Move-VM big node2 -IncludeStorage -DestinationStoragePath {V2}").errors

    assert error["code"] == "no-memory"
    assert ps("(Get-VMHardDiskDrive big).Path") == [rf"{V1}\big\os.vhd"]


def test_disk_that_another_program_has_just_created_is_found(ps, lab):
    for name in ("a.vhd", "b.vhd", "c.vhd"):  # each lookup leaves the list of disks cached
        lab.data("vhd", "create", f"Volume1/fresh/{name}", "1MiB")
        assert ps(rf"Test-Path {V1}\fresh\{name}") == [True]


def test_path_of_both_a_disk_and_a_file_is_an_error_until_one_has_gone(ps, lab):
    both = rf"{V1}\both\a.vhd"
    ps(f"$null = New-Item {both} -Value keep -Force")
    lab.data("vhd", "create", "Volume1/both/a.vhd", "1MiB", apart=True)
    for command in (
        "Get-Content $both",
        "Set-Content $both new",
        "Remove-Item $both",
        r"Copy-Item $both C:\Temp\copy.vhd",
        r"Move-Item $both C:\Temp\copy.vhd",
        rf"Copy-Item {V1}\free.vhd $both",
        rf"Rename-Item {V1}\both renamed",
        "Get-VHD $both",
        "Resize-VHD $both 2MB",
        "Add-VMHardDiskDrive frozen -Path $both",
    ):
        message = refusal_of(ps, f"$both = '{both}'; {command}")
        assert "Volume1/both/a.vhd" in message, command
        assert "file of 4 bytes" in message, command

    ps(rf"Push-Location {V1}\both; /bin/mv a.vhd a.txt; Pop-Location")
    assert ps(rf"Get-Content {V1}\both\a.txt; (Get-VHD {both}).Size") == ["keep", 1 << 20]


def test_names_that_differ_in_more_than_case_are_two_files(ps):
    assert ps(rf"""
        $composed, $decomposed = "{V1}\n\`u{{e9}}.vhd", "{V1}\n\e`u{{301}}.vhd"
        $null = New-VHD $composed 1MB; Move-Item $composed $decomposed
        Test-Path $composed; $null = New-VHD $composed 2MB
        (Get-VHD $composed.ToUpper()).Size; (Get-VHD $decomposed.ToUpper()).Size
    """) == [False, 2 << 20, 1 << 20]


def test_placeholder_that_cannot_be_created_is_reported(ps, lab):
    lab.data("shell", "-Command", rf"Set-Content {V1}\blocked keep", apart=True)
    lab.data("vhd", "create", "Volume1/blocked/a.vhd", "1MiB", apart=True)

    _, _, err = lab.run("shell", "-Command", rf"Test-Path {V1}\blocked\a.vhd")

    assert rf"{V1}\blocked\a.vhd exists in the lab" in err


def test_script_finds_its_own_files_in_any_case(ps, tmp_path):
    files = {
        "project/Tools/Public/Get-Answer.ps1": "function Get-Answer { 42 }",
        "project/Tools/Tools.psm1": r"gci $PSScriptRoot\public\*.ps1 | % { . $_.FullName }",
        "project/Data/Names.txt": "first\n",
        "project/Data/both.txt": "lower",
        "project/Data/BOTH.txt": "upper",
        "Outside.txt": "",
        "project/Tests/main.ps1": r"""
            Import-Module $PSScriptRoot\..\tools\TOOLS.psm1
            Add-Content $PSScriptRoot\..\data\names.txt second
            Push-Location $PSScriptRoot\..\DATA; $listed = /bin/ls; Pop-Location
            @{
                Answer = Get-Answer
                Text = [IO.File]::ReadAllText("$PSScriptRoot\..\data\NAMES.txt")
                Listed = $listed
                Exact = "$(Get-Content $PSScriptRoot\..\data\both.txt)"
                Ambiguous = Test-Path $PSScriptRoot\..\data\Both.txt
                Outside = Test-Path $PSScriptRoot\..\..\outside.txt
            }
            Remove-Module Tools""",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    found = ps.one(f"& '{tmp_path}/project/Tests/main.ps1'")

    assert found["Answer"] == 42
    assert found["Text"] == "first\nsecond\n"
    assert sorted(found["Listed"]) == ["BOTH.txt", "Names.txt", "both.txt"]
    assert found["Exact"] == "lower"
    assert found["Ambiguous"] is False
    assert found["Outside"] is False


def test_export_whose_vm_fails_leaves_no_checkpoint(ps, lab):
    options = (
        "--volume",
        "Volume1",
        "--memory",
        "32MiB",
        "--node",
        "node1",
        "--workload",
        "uniform:rate=100kB/s",
    )
    lab.data("vm", "create", "victim", *options)
    (probe,) = workers(lab.home.lab("files"), "victim")
    probe.close()

    result = ps.run(
        rf"""$job = Export-VM victim C:\Victims -AsJob
        do {{ $vm = Invoke-RestMethod {lab.api}/api/v1/vms/victim -NoProxy }}
        while ($job.State -eq 'Running' -and $vm.checkpoint_job -ne 'export')
        [Diagnostics.Process]::GetProcessById({probe.process.pid}).Kill()
        $job | Receive-Job -Wait"""
    )

    assert result.warnings == []
    assert ps("Get-VMSnapshot victim") == []
    ps("Stop-VM victim -TurnOff -Force")
