"""A strict lab, and Windows' names and folders of VMs. Each test uses VMs of its own."""

import pytest

from console.model.scripts.lines import literal
from tests.live.cli import Cli
from tests.support.live.hyperv_module import V1, V2, error_of, quiet
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: strict
personality: 2022
timing: {delay: 250ms, threshold: 80}
properties: {AutoBalancerMode: 0}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 2GiB}
  node2: {memory: 1GiB}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 256MiB, use: volume}, {name: data2, size: 256MiB, use: volume}]
vms:
  DC01 (old): {memory: 2MiB, node: node1}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = Cli(tmp_path_factory.mktemp("lab"), TOPOLOGY)
    with lab.running("--strict"):
        yield lab


@pytest.mark.parametrize(
    "name",
    ["""../a\\b: {c} [d] 100%2F?#&+ <i>'"*\u3000. """, "数" * 100],
    ids=["punctuation", "long"],
)
def test_any_name_lasts_through_the_life_of_a_vm(lab, ps, name):
    lab.data("vm", "create", name, "--memory", "2MiB", "--disk", "4MiB", "--node", "node2")
    lab.data("migrate", name, "--to", "node1")
    assert quiet(
        ps,
        rf"""$name = {literal(name)}; $vm = Get-VM $name; $exports = "C:\Exports\$($vm.Id)"
        (Get-ClusterGroup $name | Get-ClusterResource).Count
        $vm | Set-VM -CheckpointType Standard; $vm | Checkpoint-VM; $vm | Save-VM
        $vm | Export-VM -Path $exports
        $vm | Rename-VM -NewName "$($vm.Id)"
        $copy = Import-VM (Get-ChildItem $exports).FullName -Copy -VirtualMachinePath {V2}
        $copy | Start-VM; $copy.Name; "$($copy.State)"; @($copy | Get-VMSnapshot).Count
        $copy | Stop-VM -TurnOff -Force; $copy | Remove-VM -Force""",
    ) == [2, name, "Running", 1]


def test_new_vm_has_windows_defaults_and_files(ps):
    assert quiet(
        ps,
        rf"""$vm = New-VM fresh -Path {V1}
        $vm.MemoryStartup; "$($vm.CheckpointType)"; $vm.DVDDrives.Count
        (Get-ChildItem '{V1}\fresh\Virtual Machines' | Sort-Object Name).Extension
        $vm | Remove-VM -Force; @(Get-ChildItem {V1}\fresh -Recurse -File).Count""",
    ) == [1 << 30, "Production", 1, ".vmcx", ".vmgs", ".VMRS", 0]


def test_checkpoints_are_a_chain_of_files_that_goes_with_them(ps):
    base = rf"{V1}\Disks\os.vhdx"
    top, middle, parent, *rest = quiet(
        ps,
        rf"""$vm = New-VM layered 32MB -Path {V1} -NewVHDPath {base} -NewVHDSizeBytes 8MB
        $vm | Checkpoint-VM; $vm | Checkpoint-VM
        $top = Get-VMHardDiskDrive layered | Get-VHD
        $top.Path; $top.ParentPath; (Get-VHD $top.ParentPath).ParentPath
        "$($top.VhdType)"; $top.FileSize -eq (Get-Item $top.Path).Length; Test-VHD $top.Path
        (Get-VHD -VMId $vm.Id).Path
        Convert-VHD $top.Path {V2}\flat.vhdx; (Get-VHD {V2}\flat.vhdx).Size""",
    )
    assert (parent, rest) == (base, ["Differencing", True, True, top, 8 << 20])
    layers = rf"Get-ChildItem {V1}\Disks\os_*.avhdx | ForEach-Object FullName"
    for command in (f"Remove-Item {top}", f"Merge-VHD {top}", f"Copy-Item {V2}/flat.vhdx {top}"):
        assert "checkpoints of VM layered" in error_of(ps, command)[1]
    assert set(quiet(ps, layers)) == {top, middle}

    assert quiet(
        ps,
        f"""Get-VMSnapshot layered | Remove-VMSnapshot -Confirm:$false
        while ({layers}) {{ Start-Sleep -Milliseconds 100 }}
        (Get-VMHardDiskDrive layered).Path""",
    ) == [base]


def test_vm_folder_can_be_at_any_depth(ps):
    deep = r"VMs (new)\a\b\c\d\e\f\g\h"
    assert quiet(
        ps,
        rf"""$vm = New-VM deep 32MB -Path '{V1}\{deep}' -NewVHDPath '{V1}\{deep}\os.vhd' `
            -NewVHDSizeBytes 4MB
        $vm.Path; Test-Path "$($vm.Path)\Virtual Machines\*.vmcx"; Test-Path {V1}\deep
        $vm | Checkpoint-VM; $vm | Move-VMStorage -DestinationStoragePath '{V2}\{deep}'
        $vm | Get-VMSnapshot | Restore-VMSnapshot -Confirm:$false; $vm.Path
        $vm | Export-VM -Path C:\Exports; $vm | Rename-VM -NewName exported
        $file = (Get-Item 'C:\Exports\deep\Virtual Machines\*.vmcx').FullName
        $copy = Import-VM $file -Copy -VirtualMachinePath {V1}\x\y -VhdDestinationPath {V1}\x\z
        $copy | Start-VM; $copy.Path; ($copy.HardDrives | Get-VHD).ParentPath""",
    ) == [
        rf"{V1}\{deep}\deep",
        True,
        False,
        rf"{V2}\{deep}",
        rf"{V1}\x\y",
        rf"{V1}\x\z\deep-disk1.vhd",
    ]


@pytest.mark.parametrize(
    ("command", "named"),
    [
        ("New-VM odd 33MB", "multiple of 2MB"),
        ("Set-VMMemory 'DC01 (old)' -MinimumBytes 8MB", "at least 32MB"),
        (rf"New-VHD {V1}\tiny.vhdx -SizeBytes 1MB", "at least 3MB"),
        (r"New-Item -ItemType Directory C:\12:30", "12:30 is invalid"),
        (r"New-Item 'C:\a|b.txt'", "b.txt is invalid"),
        (r"Set-Content C:\log-12:30.txt text", "12:30.txt"),
        (r"New-Item C:\old.txt | Rename-Item -NewName 'a<b'", "a<b is invalid"),
    ],
)
def test_value_that_windows_refuses_is_refused(ps, command, named):
    assert named in error_of(ps, command)[1]


def error_id(ps, command):
    catch = "catch { $_.FullyQualifiedErrorId }"
    return ps.one(f"try {{ $null = {command} -ErrorAction Stop; 'no error' }} {catch}")


def test_errors_have_the_ids_that_real_hosts_gave(ps):
    hyper_v = "Microsoft.HyperV.PowerShell.Commands"
    vhd = "Microsoft.Vhd.PowerShell.Cmdlets"
    cluster = "Microsoft.FailoverClusters.PowerShell"
    expected = {
        "Get-VM none": f"InvalidParameter,{hyper_v}.GetVM",
        "Get-VM -Id (New-Guid)": f"ObjectNotFound,{hyper_v}.GetVM",
        "Get-VMSwitch none": f"InvalidParameter,{hyper_v}.GetVMSwitch",
        "New-VM huge 2GB | Start-VM": f"OutOfMemory,{hyper_v}.StartVM",
        rf"New-VHD {V1}\a.vhdx -ParentPath {V1}\none.vhdx": f"InvalidParameter,{vhd}.NewVhd",
        rf"Mount-VHD {V1}\none.vhdx -NoDriveLetter": f"InvalidParameter,{vhd}.MountVhd",
        "Get-ClusterGroup none": f"ClusterObjectNotFound,{cluster}.GetClusterGroupCommand",
        "Get-ClusterGroup -VMId (New-Guid)": f"PSArgument,{cluster}.GetClusterGroupCommand",
        "Get-ClusterNode -Cluster none": f"ClusterRpcConnection,{cluster}.GetNodeCommand",
        "Get-ClusterResource -Cluster none": f"ClusterRpcConnection,{cluster}.GetResourceCommand",
    }

    assert {command: error_id(ps, command) for command in expected} == expected


def test_calls_that_fail_on_windows_fail(ps):
    ps(rf"""$vm = New-VM used 32MB -Path {V1} -NewVHDPath {V1}\used.vhdx -NewVHDSizeBytes 4MB
        $vm | Start-VM; New-VM snapped 32MB -Path {V1} | Checkpoint-VM
        New-VM wide 32MB | Set-VMProcessor -Count ((Get-VMHost).LogicalProcessorCount + 1)
        New-VMGroup full VMCollectionType; Add-VMGroupMember full $vm
        New-VMSwitch weighted -SwitchType Private -MinimumBandwidthMode Weight""")
    acl = "Add-VMNetworkAdapterAcl used -Direction Inbound -RemoteMacAddress 00155D000001"
    expected = {
        "Start-VM wide": ["too-many-processors"],
        "Set-VM used -AutomaticStopAction ShutDown": ["vm-on"],
        "Set-VM used -AutomaticStopAction Save": [],
        "Set-VM wide -AutomaticStopAction ShutDown": [],
        rf"Set-VM snapped -SnapshotFileLocation {V2}": ["has-checkpoints"],
        rf"Set-VM wide -SnapshotFileLocation {V2}": ["not-emulated"],
        "Set-VM snapped -SnapshotFileLocation (Get-VM snapped).Path": [],
        rf"New-VHD {V1}\round.vhdx -SizeBytes 2000000000": ["out-of-range"],
        rf"New-VHD {V1}\round.vhd -SizeBytes 2000000000": [],
        rf"Get-VHD {V1}\used.vhdx -ComputerName node2": ["vhd-busy"],
        rf"Get-VHD {V1}\used.vhdx": [],
        "Remove-VMGroup full -Force": ["group-not-empty"],
        f"{acl} -Action Meter": ["bad-request"],
        f"{acl} -Action Deny": ["not-emulated"],
        f"{acl} -Action Allow": [],
        "Set-VMNetworkAdapterVlan used -Trunk -AllowedVlanIdList 10": ["bad-request"],
        "Set-VMNetworkAdapterVlan used -Trunk -AllowedVlanIdList 10 -NativeVlanId 0": [],
        "Set-VMSwitch weighted -DefaultFlowMinimumBandwidthAbsolute 8MB": ["bad-switch"],
        "Set-VMSwitch weighted -DefaultFlowMinimumBandwidthWeight 10": ["not-emulated"],
        "(Get-Cluster).MinimumPreemptorPriority = 5000": ["out-of-range"],
        "(Get-Cluster).MinimumPreemptorPriority = 1": [],
    }

    codes = {call: [error["code"] for error in ps.run(call).errors] for call in expected}

    assert codes == expected


def test_core_resources_have_a_policy_and_the_table_of_their_release(ps):
    assert ps("(Get-ClusterResource 'Cluster IP Address').RestartAction") == [2]
    assert "OwnerGroup" in ps.one("Get-ClusterResource | Out-String -Width 200")


def test_live_move_to_the_owner_succeeds(ps):
    owner = ps.one("(Get-ClusterGroup 'DC01 (old)').OwnerNode.Name")

    assert ps(f"(Move-ClusterVirtualMachineRole 'DC01 (old)' {owner}).OwnerNode.Name") == [owner]


def test_clustered_vm_does_not_start_on_a_paused_node(ps):
    ps(f"New-VM idle 32MB -Path {V1} -ComputerName node2")
    ps("Add-ClusterVirtualMachineRole -VMName idle")
    ps("Suspend-ClusterNode node2")
    numbers = {
        call: ps(
            f"try {{ {call} -ErrorAction Stop }} catch {{ '{{0:X}}' -f $_.Exception.HResult }}"
        )
        for call in ("Start-VM idle -ComputerName node2", "Start-ClusterGroup idle")
    }
    ps("Resume-ClusterNode node2")

    assert numbers == {call: ["80070046"] for call in numbers}


def test_cluster_cmdlets_fail_on_a_node_whose_service_is_stopped(ps):
    ps("Stop-ClusterNode node2")
    assert error_id(ps, "Get-Cluster node2").startswith("ClusterEndpointNotRegistered,")
    assert error_id(ps, "Get-Cluster") == "no error"

    ps("Enter-PSSession node2")
    on_node2 = error_id(ps, "Get-ClusterNode")
    ps("Exit-PSSession")
    ps("Start-ClusterNode node2")

    assert on_node2.startswith("ClusterEndpointNotRegistered,")
    assert error_id(ps, "Get-Cluster node2") == "no error"


def test_lab_is_still_strict_when_it_resumes(lab):
    lab.data("down", "--keep", apart=True)
    lab.data("up", "--name", "strict", apart=True)
    assert lab.data("cluster", "show")["properties"]["QuorumGraceTime"] == 0
    code, _, error = lab.run("shell", "-c", "New-VM odd 33MB -ErrorAction Stop")
    assert code == 1
    assert "multiple of 2MB" in error
