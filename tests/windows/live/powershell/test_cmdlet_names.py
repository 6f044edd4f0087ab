"""Every cmdlet treats an awkward name as it treats a plain one.

The same steps run once for each name, beside objects named `bystander`. A VM, its group, adapter
and checkpoint, a switch, a VM group, a rule and a set all get that name. The catalogue says which
cmdlets need a step. `$short` is as much of the name as a switch can have.
"""

import re

import pytest

from tests.support.catalogue import MODULES, of_kind, read_rows
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: names
personality: '2022'
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 128MiB}, node2: {memory: 128MiB}}
san:
  luns: [{name: data1, size: 128MiB, use: volume}, {name: data2, size: 128MiB, use: volume}]
"""

PLAIN = "plainname"
LONGEST = """Straße İıſ e\u0301 <i>&amp; "it's" `$x {0} %2F /\\#;,? [""".ljust(100, "名")
AWKWARD = {"star": "*", "pattern": "[b]ystander", "longest": LONGEST}

SET_UP = r"""
$null = New-VMSwitch bystander -SwitchType Private
$null = New-VM bystander 2MB -Path C:\ClusterStorage\Volume1 -SwitchName bystander
$null = Add-ClusterVirtualMachineRole -VMName bystander
$null = New-VMGroup bystander VMCollectionType
$null = New-ClusterAffinityRule bystander; $null = New-ClusterGroupSet bystander
"""

BYSTANDERS = """
Get-VM bystander | % { $_.State, $_.ComputerName, $_.Notes, $_.MemoryStartup, $_.ProcessorCount }
Get-VMNetworkAdapter bystander | % { $_.Name, $_.SwitchName, $_.AclList.Count }
@(Get-VMSnapshot bystander).Count; (Get-VMSwitch bystander).Notes
@((Get-VMGroup bystander).VMMembers).Count; (Get-ClusterGroup bystander).State
Get-ClusterAffinityRule bystander | ConvertTo-Json; Get-ClusterGroupSet bystander | ConvertTo-Json
"""

ADAPTER = "-VMName $name -VMNetworkAdapterName $name"
ACL = "-Action Allow -Direction Inbound"

CREATION = rf"""
New-VMSwitch $short -SwitchType Internal
Set-VMSwitch $short -Notes $name -Passthru
Rename-VMSwitch $short other; Rename-VMSwitch other $short -Passthru
Add-VMNetworkAdapter -ManagementOS -Name $short -SwitchName $short -Passthru
New-VM $name 2MB -Path $volume -NewVHDPath $vhd -NewVHDSizeBytes 4MB
Rename-VM $name other; Set-VM other -NewVMName $name -Notes $name -Passthru
Set-VMMemory $name -StartupBytes 4MB -Passthru
Set-VMProcessor $name -Count 2 -Passthru
Set-VMBios $name -EnableNumLock -Passthru
Set-VMFirmware $name -EnableSecureBoot Off
Set-VMComPort $name 1 \\.\pipe\com -Passthru
Disable-VMIntegrationService Heartbeat $name; Enable-VMIntegrationService Heartbeat $name -Passthru
Add-VMScsiController $name -Passthru | Remove-VMScsiController
Add-VMDvdDrive $name -ControllerNumber 1 -ControllerLocation 1 -Passthru
Set-VMDvdDrive $name 1 1 -Path $null; Remove-VMDvdDrive $name 1 1 -Passthru
Remove-VMHardDiskDrive $name IDE 0 0 -Passthru
Resize-VHD $vhd 8MB; Optimize-VHD $vhd; Test-VHD $vhd; Get-VHD $vhd
Mount-VHD $vhd -NoDriveLetter; Dismount-VHD $vhd -Passthru
New-VHD "$vhd.2.vhdx" -ParentPath $vhd | Set-VHD -ParentPath $vhd; Merge-VHD "$vhd.2.vhdx"
Convert-VHD $vhd "$vhd.vhdx" -DeleteSource -Passthru
Add-VMHardDiskDrive $name -Path "$vhd.vhdx"; Set-VMHardDiskDrive $name -MaximumIOPS 0 -Passthru
Add-VMNetworkAdapter $name -Name $name -Passthru; Add-VMNetworkAdapter $name -Name bystander
Rename-VMNetworkAdapter $name $name other; Rename-VMNetworkAdapter $name other $name -Passthru
Connect-VMNetworkAdapter $name -Name $name -SwitchName $short -Passthru
Set-VMNetworkAdapter $name -Name $name -DeviceNaming On -Passthru
Set-VMNetworkAdapterVlan {ADAPTER} -Access -VlanId 7 -Passthru
Set-VMNetworkAdapterIsolation {ADAPTER} -IsolationMode None -Passthru
Add-VMNetworkAdapterAcl {ADAPTER} {ACL} -RemoteIPAddress 10.0.0.1 -Passthru
Add-VMNetworkAdapterExtendedAcl {ADAPTER} {ACL} -Weight 1 -Passthru
Checkpoint-VM $name bystander; Checkpoint-VM $name $name -Passthru
Rename-VMSnapshot $name $name other; Rename-VMSnapshot other $name $name -Passthru
Restore-VMSnapshot $name $name -Confirm:$false -Passthru
Enable-VMResourceMetering $name; Reset-VMResourceMetering $name; Measure-VM $name
New-VMGroup $name VMCollectionType; Rename-VMGroup $name other; Rename-VMGroup other $name
Add-VMGroupMember $name -VM (Get-VM $name) -Passthru
Add-ClusterVirtualMachineRole -VMName $name
Update-ClusterVirtualMachineConfiguration "Virtual Machine Configuration $name"
Set-ClusterOwnerNode -Group $name node1; Get-ClusterOwnerNode -Group $name
Get-ClusterResource "Virtual Machine $name" | Set-ClusterParameter CheckHeartbeat 0
New-ClusterAffinityRule $name; Set-ClusterAffinityRule $name -Enabled 0 -PassThru
Add-ClusterGroupToAffinityRule $name -Groups $name -PassThru
New-ClusterGroupSet $name; Set-ClusterGroupSet $name -StartupDelay 1 -PassThru
Add-ClusterGroupToSet $name -Group $name -PassThru
Add-ClusterGroupSetDependency bystander -Provider $name -PassThru
""".strip().splitlines()

READING = r"""
Get-VM $name | Get-ClusterGroup | Get-ClusterGroup | Get-VM
Get-ClusterGroup $name | Get-ClusterResource | Get-ClusterResource | Get-ClusterParameter
Get-ClusterNode node1 | Get-ClusterGroup
Get-ClusterResourceDependency "Virtual Machine $name"
Get-ClusterResourceDependencyReport -Group $name | Get-Content | ? { $_ -like '<h2>*' }
Get-ClusterVMMonitoredItem -VirtualMachine $name
Get-ClusterAffinityRule $name | Get-ClusterAffinityRule
Get-ClusterGroupSet $name | Get-ClusterGroupSet
Get-ClusterGroupSetDependency -Provider $name
Get-VMSnapshot $name -Name $name
Get-VMNetworkAdapter $name -Name $name
Get-VMNetworkAdapter -All
Get-VMNetworkAdapter -ManagementOS
Get-VMSwitch $short; Get-VMSwitchExtension $short
(Get-VMGroup $name).VMMembers
(Get-VM $name).Groups
Get-NetAdapter
Get-NetAdapter | ? Name -like vEthernet* | % { Get-NetAdapter $_.Name }
Get-CimInstance -Namespace root/virtualization/v2 Msvm_ComputerSystem
Get-CimInstance -Namespace root/MSCluster MSCluster_ResourceGroup | Get-CimAssociatedInstance
Get-WmiObject -Namespace root/MSCluster MSCluster_ResourceGroup | % { [wmi]$_.__PATH }
Get-WmiObject -Namespace root/MSCluster MSCluster_ResourceGroup | % GetPreferredOwners
""".strip().splitlines()

USE_AND_REMOVAL = rf"""
Remove-ClusterGroupSetDependency bystander -Provider $name -PassThru
Remove-ClusterGroupFromSet $name -Group $name -PassThru; Remove-ClusterGroupSet $name
Remove-ClusterGroupFromAffinityRule $name -Groups $name -PassThru
$global:rule = Get-ClusterAffinityRule $name; Remove-ClusterAffinityRule $name
$rule | Remove-ClusterAffinityRule # refused
Export-VMSnapshot $name -VMName $name -Path "$exports\checkpoint" -Passthru
Remove-VMSnapshot $name $name -Passthru; Remove-VMSnapshot $name bystander
Remove-VMNetworkAdapterAcl {ADAPTER} {ACL} -RemoteIPAddress 10.0.0.1 -Passthru
Remove-VMNetworkAdapterExtendedAcl {ADAPTER} -Direction Inbound -Weight 1 -Passthru
Disconnect-VMNetworkAdapter $name -Name $name; Remove-VMNetworkAdapter $name -Name $name -Passthru
Start-ClusterGroup $name
(Get-Counter "\Hyper-V Dynamic Memory VM($name)\Physical Memory").CounterSamples.Length
(Get-Counter '\Hyper-V Dynamic Memory VM(*)\Physical Memory').CounterSamples.Length
Move-ClusterVirtualMachineRole $name node2; Move-ClusterGroup $name node1
Stop-ClusterResource "Virtual Machine $name"; Start-ClusterResource "Virtual Machine $name"
Test-ClusterResourceFailure "Virtual Machine $name" -WhatIf
Stop-ClusterGroup $name; Remove-ClusterGroup $name -RemoveResources -Force
Remove-VMSavedState $name; Start-VM $name
Wait-VM $name -For IPAddress # refused
Suspend-VM $name; Resume-VM $name; Restart-VM $name -Force; Stop-VM $name -TurnOff -Passthru
Start-VM $name; Save-VM $name -Passthru; Remove-VMSavedState $name
Update-VMVersion $name -WhatIf; Disable-VMResourceMetering $name
Remove-VMGroupMember $name -VM (Get-VM $name) -Passthru; Remove-VMGroup $name -Force
Compare-VM $name node2; Move-VM $name node2 | Out-Null; Move-VM $name node1 -ComputerName node2
Move-VMStorage $name C:\ClusterStorage\Volume2; Get-VM $name
Export-VM $name "$exports\vm"; Remove-VM $name -Force
Import-VM (Get-ChildItem "$exports\vm").FullName -Copy -VirtualMachinePath "$exports\copy"
Remove-VM $name -Force; Remove-VMSwitch $short -Force -Passthru
""".strip().splitlines()

RESTRICTED = re.compile(
    r"-(Cluster(Node|Log|Network|NetworkInterface|Disk|DiskReservation|ResourceType)?"
    r"|ClusterSharedVolume(State)?)$|^(Remove|Suspend|Resume)-ClusterResource$|-VMSwitchTeam$"
)
"""The cmdlets for objects that cannot have such names, or that a lab does not have."""

NAME_PARAMETERS = ("Name", "VMName", "VMSwitchName", "Group", "Resource", "VolumeName", "Node")

DESCRIBE = """
function global:Get-Description {
    process {
        if ($_ -is [ValueType]) { return "$_" }
        $holders = $_.PSObject.Properties | ? { $_.Name -match 'Name$|^Notes$' } |
            ? { $_.Value -is [string] -and $_.Value.StartsWith($short, 'OrdinalIgnoreCase') } |
            % Name
        $isPrinted = ($_ | Format-List Name, VMName | Out-String -Width 4096).Contains($short)
        "$($_.GetType().Name), printed: $($holders -and $isPrinted), name in: $holders"
    }
}"""


@pytest.fixture(scope="module")
def ps(lab, ps):
    ps(f"Set-Location '{lab.topology.parent}'\n{DESCRIBE}\n{SET_UP}")
    return ps


@pytest.fixture(scope="module")
def cmdlets(ps):
    rows = [row for module in MODULES for row in of_kind(read_rows(ps, module), "cmdlet")]
    return [row for row in rows if row["State"] != "refused"]


def name_parameters(cmdlet):
    return [row["Name"] for row in cmdlet["Parameters"] if row["Name"] in NAME_PARAMETERS]


@pytest.fixture(scope="module")
def steps(cmdlets):
    """Each getter also runs without arguments, and for the VM if it takes one."""
    derived = []
    for cmdlet in cmdlets:
        if not cmdlet["Name"].startswith("Get-") or cmdlet["Name"] == "Get-ClusterLog":
            continue
        derived.append(f"{cmdlet['Name']} # may be refused")
        if "VMName" in name_parameters(cmdlet):
            derived.append(f"{cmdlet['Name']} -VMName $name # may be refused")
    return [*CREATION, *READING, *derived, *USE_AND_REMOVAL]


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


def run_steps(ps, steps, name, folder):
    """Return the error codes and the objects of each step, without the name itself."""
    ps(rf"""$global:name = {quoted(name)}; $global:short = {quoted(name[:64])}
        $global:exports = 'C:\{folder}'
        $global:volume = 'C:\ClusterStorage\Volume1'
        $global:vhd = "$volume\{folder}\$($short -replace '[<>:"/\\|?*]', '_').vhdx" """)
    results = []
    for step in steps:
        result = ps.run(f"& {{ {step}\n}} | Get-Description")
        assert step.endswith("refused") or not result.errors, (step, result.errors)
        results.append((step, [error["code"] for error in result.errors], sorted(result.output)))
    return results


@pytest.fixture(scope="module")
def with_plain_name(ps, steps):
    return run_steps(ps, steps, PLAIN, "plain")


def test_every_cmdlet_that_takes_a_name_has_a_step(cmdlets, steps):
    with_name = [step for step in steps if "$name" in step or "$short" in step]
    used = set(re.findall(r"\w+-\w+", " ".join(with_name)))
    needed = {row["Name"] for row in cmdlets if name_parameters(row)}
    assert {name for name in needed - used if not RESTRICTED.search(name)} == set()


@pytest.mark.parametrize("kind", AWKWARD)
def test_awkward_name_gives_the_results_of_a_plain_one(ps, steps, with_plain_name, kind):
    bystanders = ps(BYSTANDERS)
    results = run_steps(ps, steps, AWKWARD[kind], kind)
    assert [result for result in results if result not in with_plain_name] == []
    assert ps(BYSTANDERS) == bystanders


def test_cmdlets_for_restricted_names_refuse_an_awkward_one(ps, cmdlets):
    unexplained = {}
    for cmdlet in cmdlets:
        if not RESTRICTED.search(cmdlet["Name"]):
            continue
        for parameter in name_parameters(cmdlet):
            given = {row["Name"] for row in cmdlet["Parameters"]}
            more = " -Force" * ("Force" in given) + " -Disk 1" * ("Reservation" in cmdlet["Name"])
            if parameter == "Node" and cmdlet["Name"].startswith(("New-", "Move-")):
                more += " -Name Volume1"
            call = f"{cmdlet['Name']} -{parameter} {quoted(LONGEST.replace('?', ''))}{more}"
            codes = [error["code"] for error in ps.run(call).errors]
            if len(codes) != 1 or not re.fullmatch("[a-z-]+", codes[0]) or codes == ["internal"]:
                unexplained[f"{cmdlet['Name']} -{parameter}"] = codes
    assert unexplained == {}


def test_name_that_hides_other_matches_is_a_warning(ps):
    result = ps.run("$null = New-VM 'by*' 2MB; (Get-VM by*).Name; Remove-VM by* -Force")
    assert result.output == ["by*"]
    assert "'by*'" in result.warnings[0]
    assert ps("(Get-VM).Name") == ["bystander"]


def test_refused_step_of_new_vm_takes_back_the_vm_and_its_disk(ps):
    """The name of the configuration's folder is checked only when the VM exists."""
    volume = r"C:\ClusterStorage\Volume1"
    (error,) = ps.run(rf"""New-VM undone 2MB -Path {volume}\$('long\' * 60) `
        -NewVHDPath {volume}\undone.vhdx -NewVHDSizeBytes 4MB""").errors
    assert error["code"] == "bad-request"
    assert ps(rf"Get-VM undone*; Get-VHD {volume}\undone*") == []


def test_cluster_that_cannot_be_removed_keeps_its_witness_and_volumes(ps, tmp_path):
    ps(rf"""Get-VM | Remove-VM -Force
        $parent = New-VHD C:\ClusterStorage\Volume2\parent.vhdx -SizeBytes 4MB
        $null = New-VHD C:\ClusterStorage\Volume2\child.vhdx -ParentPath $parent.Path
        $null = Set-ClusterQuorum -FileShareWitness '{tmp_path}' """)
    state = "(Get-ClusterQuorum).QuorumResource.Name; (Get-ClusterSharedVolume).Name"
    before = ps(state)
    (error,) = ps.run("Remove-Cluster -Force").errors
    assert error["code"] == "volume-in-use"
    assert ps(state) == before
