"""DVD drives, controllers and firmware in a real lab, by the command line and PowerShell."""

import pytest

from tests.live.cli import Cli
from tests.support.live.hyperv_module import V1, error_of, quiet
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: drives
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
san: {luns: [{name: data1, size: 128MiB, use: volume}]}
vms:
  vm1: {memory: 2MiB, node: node1, generation: 2, disk: 1MiB, iso: setup.iso}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lab")
    lab = Cli(folder, TOPOLOGY)
    lab.iso = lab.topology.with_name("setup.iso")
    lab.iso.write_bytes(bytes(2048))
    try:
        started = lab.data("up", str(lab.topology), apart=True)
        lab.api, lab.drives = started["api"], f"{started['state_dir']}/drives"
        yield lab
    finally:
        lab.data("down", "--all", "--yes", apart=True)


@pytest.fixture(scope="module")
def ps(lab):
    with PowerShell(lab.api, default_node="node1", drives=lab.drives, environ=lab.env) as ps:
        yield ps


def drives_of(row):
    return {drive["slot"]: drive["path"] for drive in row["drives"]}


def put(lab, *where):
    return lab.data("iso", "put", str(lab.iso), *where, apart=True)["path"]


def test_iso_on_one_node_refuses_the_migration_until_it_is_ejected_or_copied(lab):
    assert drives_of(lab.data("vm", "show", "vm1"))["SCSI:0:1"] == str(lab.iso)
    own = put(lab, "--node", "node1")
    lab.data("vm", "insert", "vm1", own)

    code, out, err = lab.call("migrate", "vm1", "--to", "node2")
    assert code != 0
    assert own in out + err
    assert own in lab.call("why", "vm1")[1]

    lab.data("vm", "eject", "vm1")
    assert lab.data("migrate", "vm1", "--to", "node2")["outcome"] == "completed"
    assert own in lab.call("vm", "insert", "vm1", own)[2]

    for iso, target in (
        (put(lab, "--node", "node2"), "node1"),
        (put(lab, "--volume", "Volume1"), "node2"),
    ):
        lab.data("vm", "insert", "vm1", iso)
        assert lab.data("migrate", "vm1", "--to", target)["outcome"] == "completed"


def test_drives_and_firmware_survive_export_and_import(lab, tmp_path):
    lab.data(
        "vm", "create", "two", "--memory", "1MiB", "--off", "--generation", "2", "--disk", "1MiB"
    )
    lab.data("vm", "add-disk", "two", "1MiB", "--slot", "scsi:0:9")
    lab.data("vm", "add-dvd", "two", str(lab.iso))
    lab.data("vm", "move-drive", "two", "scsi:0:1", "scsi:0:63")
    before = lab.data("vm", "set", "two", "--boot-order", "SCSI:0:63,SCSI:0:9")
    lab.data("vm", "start", "two")
    lab.data("vm", "stop", "two")

    lab.data("vm", "export", "two", str(tmp_path))
    lab.data("vm", "delete", "two")
    lab.data("vm", "import", str(tmp_path / "two"))

    after = lab.data("vm", "start", "two")
    assert (
        list(drives_of(after)) == list(drives_of(before)) == ["SCSI:0:0", "SCSI:0:9", "SCSI:0:63"]
    )
    assert (after["generation"], after["boot_devices"]) == (2, ["SCSI:0:63", "SCSI:0:9"])


@needs_pwsh
def test_cmdlets_choose_slots_and_controllers(ps):
    assert quiet(
        ps,
        rf"""$global:vm = New-VM one 1MB -Path {V1} -BootDevice IDE
        'a', 'b', 'c' | ForEach-Object {{ $null = New-VHD {V1}\$_.vhd 1MB -Fixed }}
        $second = Add-VMScsiController one -Passthru
        $second | Add-VMHardDiskDrive -Path {V1}\a.vhd -ControllerLocation 7 -MaximumIOPS 0
        $disk = Add-VMHardDiskDrive one IDE 1 1 {V1}\b.vhd -Passthru
        $disk | Set-VMHardDiskDrive -ToControllerNumber 0 -Path {V1}\c.vhd; $disk.Path
        Remove-VMScsiController one 0
        $vm.HardDrives.Name; (Get-VMScsiController one).Drives.MaximumIOPS
        @(Get-VMIdeController one 0 | Get-VMHardDiskDrive).Count
        Set-VMBios one -EnableNumLock
        Get-VMBios one | ForEach-Object {{ $_.NumLockEnabled; "$($_.StartupOrder)" }}""",
    ) == [
        rf"{V1}\c.vhd",
        "Hard Drive on SCSI controller number 0 at location 7",
        "Hard Drive on IDE controller number 0 at location 0",
        *(0, 1, True, "IDE CD LegacyNetworkAdapter Floppy"),
    ]
    assert error_of(ps, rf"Add-VMHardDiskDrive one SCSI 0 7 {V1}\b.vhd")[0] == "slot-in-use"
    assert error_of(ps, "Get-VMFirmware one")[0] == "wrong-generation"
    assert error_of(ps, "Remove-VMScsiController one 0")[0] == "slot-in-use"
    assert error_of(ps, "Set-VMBios one -StartupOrder CD, IDE")[0] == "bad-boot-order"


@needs_pwsh
def test_cmdlets_set_up_a_generation_2_vm_with_an_iso_of_the_node(ps):
    assert quiet(
        ps,
        rf"""$global:vm = New-VM uefi 1MB 2 -Path {V1} -NewVHDPath {V1}\u.vhdx -NewVHDSizeBytes 1MB
        $vm.Generation; "$((Get-VMFirmware uefi).SecureBoot)"; @(Get-VMIdeController uefi).Count
        $file = New-Item C:\Temp\tools.iso
        $dvd = Add-VMDvdDrive uefi -Path $file.FullName -Passthru; $dvd.Path
        $vm | Set-VMFirmware -EnableSecureBoot Off -FirstBootDevice $dvd -ConsoleMode COM1 `
            -SecureBootTemplate MicrosoftUEFICertificateAuthority
        $firmware = Get-VMFirmware uefi
        "$($firmware.SecureBoot) $($firmware.ConsoleMode) $($firmware.SecureBootTemplateId)"
        $firmware.BootOrder.Device | ForEach-Object {{ $_.GetType().Name }}
        $firmware | Set-VMFirmware -BootOrder $firmware.BootOrder[2], $vm.NetworkAdapters[0]
        $firmware | Set-VMFirmware -BootOrder @()
        "$($firmware.BootOrder.BootType)"; Start-VM uefi""",
    ) == [
        *(2, "On", 0, r"C:\Temp\tools.iso", "Off COM1 272e7447-90a4-4563-a4b9-8e4ab00526ce"),
        *("DvdDrive", "VMNetworkAdapter", "HardDiskDrive", "Drive Network"),
    ]
    assert error_of(ps, "Move-VM uefi node2")[0] == "no-iso"
    assert quiet(
        ps,
        """Get-VMDvdDrive uefi 0 1 | Set-VMDvdDrive -Path $null; "$($vm.DVDDrives.DvdMediaType)"
        $vm.DVDDrives | Remove-VMDvdDrive; $vm.DVDDrives.Count
        (Move-VM uefi node2 -Passthru).ComputerName""",
    ) == ["None", 0, "node2"]
    script = rf"New-VM old 1MB 2 -NewVHDPath {V1}\o.vhd -NewVHDSizeBytes 1MB"
    assert (error_of(ps, script)[0], quiet(ps, "Get-VM old*")) == ("wrong-generation", [])
