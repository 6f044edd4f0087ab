"""From a VM to its volume and disk, by cmdlet and by WMI, and the WMI types that scripts use."""

import pytest

from tests.support.live.hyperv_module import error_of, quiet
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: wmi
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 64MiB, switches: [external]}, node2: {memory: 64MiB, switches: [external]}}
san:
  networks: [lan]
  luns:
    - {name: first, size: 64MiB, use: volume}
    - {name: second, size: 128MiB, use: volume}
    - {name: spare, size: 32MiB}
vms:
  web: {memory: 4MiB, node: node1, switch: external, workload: service}
  other: {memory: 1MiB, node: node2}
"""
DISK = r"C:\ClusterStorage\Volume2\db.vhdx"
V1, V2 = r"-Namespace root\virtualization", r"-Namespace root\virtualization\v2"
CLUSTER = r"-Namespace root\MSCluster"


def vm(name, namespace=V2, command="Get-WmiObject"):
    return f"({command} Msvm_ComputerSystem {namespace} -Filter \"ElementName='{name}'\")"


@pytest.fixture(scope="module")
def ps(ps):
    ps(f"New-VM db 2MB -Generation 2 -NewVHDPath {DISK} -NewVHDSizeBytes 8MB")
    return ps


def test_storage_cmdlets_lead_from_a_vm_to_its_lun_and_back(ps):
    assert quiet(
        ps,
        """$disk = Get-Volume -FilePath (Get-VM db).HardDrives[0].Path | Get-Partition | Get-Disk
        $disk.Size / 1MB; $disk.IsClustered; ($disk | Get-Partition | Get-Volume).FileSystemLabel
        (Get-Partition -DiskNumber $disk.Number).AccessPaths[0]
        (Get-Partition -DriveLetter C | Get-Disk).Number
        (Get-Disk | Where-Object PartitionStyle -eq RAW).Size / 1MB
        (Get-Disk -CimSession node2 | Get-Partition | Get-Volume).PSComputerName""",
    ) == [128, True, "Volume2", "C:\\ClusterStorage\\Volume2\\", 0, 32, *["node2"] * 3]
    assert error_of(ps, "Get-Disk 9")[0] == "unknown-disk"


def test_quorum_type_is_majority_from_2012r2(ps):
    assert ps('"$((Get-ClusterQuorum).QuorumType)"') == ["Majority"]


def test_shared_volume_is_a_disk_resource_that_leads_to_its_partition(ps):
    assert quiet(
        ps,
        f"""$resources = Get-WmiObject {CLUSTER} MSCluster_Resource -Filter "Type='Physical Disk'"
        $resources.IsClusterSharedVolume
        $pairs = Get-WmiObject {CLUSTER} MSCluster_ResourceToDisk
        $path = ($pairs | Where-Object GroupComponent -eq $resources[1].__RELPATH).PartComponent
        $disk = [wmi]"root\\MSCluster:$path"
        $disk.Id -eq $resources[1].PrivateProperties.DiskIdGuid
        $disk.Id -eq (Get-Disk $disk.Number).Guid
        $disk.GetRelated('MSCluster_DiskPartition').MountPoints
        @(gwmi {CLUSTER} MSCluster_DiskToDiskPartition -Filter "GroupComponent='$path'").Count
        (Get-CimInstance {CLUSTER} MSCluster_AvailableDisk).Size / 1MB""",
    ) == [True, True, True, True, r"C:\ClusterStorage\Volume2", 1, 32]


@pytest.mark.parametrize(
    ("query", "names"),
    [
        (
            "associators of {MSCluster_ResourceGroup='other'} where ResultClass = MSCluster_Node",
            ["node2"],
        ),
        (
            "ASSOCIATORS OF {MSCluster_Resource.Name='Cluster Name'} WHERE Role = Dependent",
            ["Cluster IP Address"],
        ),
        (
            "associators of {MSCluster_Cluster='wmi'} where AssocClass=MSCluster_ClusterToNode",
            ["node1", "node2"],
        ),
    ],
)
def test_associators_query_follows_associations(ps, query, names):
    assert quiet(ps, f'(Get-CimInstance {CLUSTER} -Query "{query}").Name') == names


@pytest.mark.parametrize(
    "namespace",
    ["cimv2", "MSCluster", "virtualization", "virtualization/v2", "Microsoft/Windows/Storage"],
)
def test_every_instance_is_found_again_by_its_path(ps, namespace):
    listing = error_of(ps, f"Get-WmiObject -Namespace root/{namespace} None")[1]
    classes = listing.split(" only ")[1].replace(",", "")

    checks = quiet(
        ps,
        f"""foreach ($class in -split '{classes}') {{
            $last = Get-WmiObject -Namespace root/{namespace} $class | Select-Object -Last 1
            if ($last) {{ ([wmi]$last.__PATH).__PATH -eq $last.__PATH }}
        }}""",
    )

    assert set(checks) == {True}


def test_virtualization_lists_the_host_and_its_own_vms_with_the_states_of_each_version(ps):
    def states(namespace):
        rows = quiet(ps, f"Get-CimInstance Msvm_ComputerSystem {namespace}")
        return {row["ElementName"]: row["EnabledState"] for row in rows}

    ps("Suspend-VM web")
    paused = states(V1), states(V2)
    ps("Resume-VM web")

    assert paused == ({"node1": 2, "db": 3, "web": 32768}, {"node1": 2, "db": 3, "web": 9})
    assert states(f"{V2} -ComputerName node2") == {"node2": 2, "other": 2}


def test_settings_of_a_vm_lead_to_its_memory_and_disk(ps):
    assert quiet(
        ps,
        f"""$settings = {vm("db")}.GetRelated('Msvm_VirtualSystemSettingData')[0]
        $settings.VirtualSystemSubType
        $settings.GetRelated('Msvm_MemorySettingData').VirtualQuantity
        $image = $settings.GetRelated('Msvm_StorageAllocationSettingData'); $image.HostResource
        ([wmi]([wmi]$image.Parent).Parent).ElementName
        $old = {vm("db", V1)}.GetRelated('Msvm_VirtualSystemSettingData')
        $devices = $old.GetRelated('Msvm_ResourceAllocationSettingData')
        ($devices | ? ResourceType -eq 21).Connection""",
    ) == ["Microsoft:Hyper-V:SubType:2", 2, DISK, "SCSI Controller", DISK]


def test_guest_name_and_address_are_found_through_associations(ps):
    address = ps.one("(Get-VMNetworkAdapter web).IPAddresses")

    assert quiet(
        ps,
        f"""$vm = {vm("web", command="Get-CimInstance")}
        $port = $vm | Get-CimAssociatedInstance -ResultClassName Msvm_VirtualSystemSettingData |
            Get-CimAssociatedInstance -ResultClassName Msvm_SyntheticEthernetPortSettingData
        $port.Address -eq (Get-VMNetworkAdapter web).MacAddress
        $guest = Get-CimAssociatedInstance $port Msvm_SettingDataComponent
        $guest.IPAddresses; $guest.Subnets
        $exchange = Get-CimAssociatedInstance $vm -ResultClassName Msvm_KvpExchangeComponent
        $exchange.GuestIntrinsicExchangeItems |
            % {{ ([xml]$_).INSTANCE.PROPERTY[1, 0].VALUE -join '=' }}
        {vm("db")}.GetRelated('Msvm_KvpExchangeComponent').Count""",
    ) == [
        *(True, address, "255.255.255.0", "FullyQualifiedDomainName=web"),
        *(f"NetworkAddressIPv4={address}", "NetworkAddressIPv6=", 0),
    ]


def test_checkpoint_has_settings_of_its_own_and_warns_of_its_devices(ps):
    result = ps.run(f"""Checkpoint-VM db before
        $active, $old = {vm("db")}.GetRelated('Msvm_VirtualSystemSettingData')
        $old.ElementName; $old.VirtualSystemType; $active.Parent -eq $old.__PATH
        $old.GetRelated('Msvm_MemorySettingData')
        Remove-VMSnapshot db before""")

    assert (result.errors, result.output) == (
        [],
        ["before", "Microsoft:Hyper-V:Snapshot:Realized", True],
    )
    assert ["'before'" in warning for warning in result.warnings] == [True]


def test_summary_information_covers_all_vms_or_the_given_ones(ps):
    assert quiet(
        ps,
        f"""$service = Get-WmiObject {V2} Msvm_VirtualSystemManagementService
        $service.GetSummaryInformation($null, (1, 103)).SummaryInformation.ElementName | Sort-Object
        $settings = {vm("web")}.GetRelated('Msvm_VirtualSystemSettingData')
        $one = $service.GetSummaryInformation($settings, 103).SummaryInformation
        $one.MemoryUsage; $one.Heartbeat""",
    ) == ["db", "web", 4, 2]


@pytest.mark.parametrize(
    ("script", "value"),
    [
        ("([wmi]'Win32_Service.Name=\"vmms\"').State", "Running"),
        (r"([wmi]'\\node2\root\cimv2:Win32_OperatingSystem=@')['CSName']", "node2"),
        ("([wmiclass]'Win32_ComputerSystem').GetInstances().Name", "node1"),
        (
            "([wmisearcher]'select * from Win32_LogicalDisk').Get().Path.ClassName",
            "Win32_LogicalDisk",
        ),
        ("([wmi]'').ConvertToDateTime('20240131120000.000000+060').ToUniversalTime().Hour", 11),
        (
            "[Management.ManagementDateTimeConverter]::ToDateTime('20240615120000.000000-000').Year",
            2024,
        ),
        (
            r"""$scope = New-Object Management.ManagementScope '\\node2\root\MSCluster'
            $scope.Connect(); $query = 'select * from MSCluster_Cluster'
            (New-Object Management.ManagementObjectSearcher $scope, $query).Get().Name""",
            "wmi",
        ),
        ("& { param([CimSession]$s) (Get-Disk 0 -CimSession $s).PSComputerName } node2", "node2"),
        (
            "(New-CimSession node2 -SessionOp (New-CimSessionOption -Protocol Dcom)).ComputerName",
            "node2",
        ),
        (
            """& { param([Microsoft.Management.Infrastructure.CimInstance]$one)
                $one.CimInstanceProperties['key'].Value
            } (New-CimInstance Pair @{ Key = 1 } -ClientOnly)""",
            1,
        ),
        ("(Get-CimInstance -Namespace root/virtualization __NAMESPACE).Name", "v2"),
        ("(Invoke-Command node2 { Get-CimInstance Win32_ComputerSystem }).Name", "node2"),
        ("(Get-CimInstance Win32_LogicalDisk | ConvertTo-Json | ConvertFrom-Json).DeviceID", "C:"),
        ("(Get-WmiObject Win32_LogicalDisk | ConvertTo-Json | ConvertFrom-Json).DeviceID", "C:"),
        ("(Get-VMSecurity db).TpmEnabled", False),
    ],
)
def test_helper_type_works_as_on_windows(ps, script, value):
    assert quiet(ps, script) == [value]


@pytest.mark.parametrize(
    ("script", "named"),
    [
        ("[wmi]'Win32_Service.Name=\"none\"'", "Not found"),
        ("[wmi]'not a path'", "Invalid object path"),
        ("[wmiclass]'StdRegProv'", "Invalid class 'StdRegProv'"),
        (f"{vm('web')}.Put()", "read-only"),
        (f"{vm('web')}.GetRelated('Msvm_Keyboard')", "Msvm_Keyboard"),
        (f"{vm('web')} | Invoke-CimMethod -Name RequestStateChange", "RequestStateChange"),
        ("gwmi -Query 'associators of {Win32_LogicalDisk=\"C:\"} where KeysOnly'", "KeysOnly"),
        ("New-CimInstance Win32_Share", "-ClientOnly"),
    ],
)
def test_what_wmi_cannot_answer_is_an_error_that_names_it(ps, script, named):
    result = ps.run(script)

    assert (result.output, [named in error["message"] for error in result.errors]) == ([], [True])


def test_share_is_recorded_on_its_node_with_a_warning(ps):
    folder = r"C:\ClusterStorage\Volume1"
    (warning,) = ps.run(f"New-SmbShare vms {folder} -FullAccess Everyone").warnings

    assert "-FullAccess" in warning
    assert quiet(ps, "(Get-SmbShare VMS).Path; (gwmi Win32_Share).Name") == [folder, "vms"]
    assert error_of(ps, f"New-SmbShare VMS {folder}")[0] == "share-exists"
    assert error_of(ps, r"New-SmbShare none C:\none")[0] == "bad-path"
    assert error_of(ps, "Get-SmbShare vms -CimSession node2")[0] == "unknown-share"
    assert quiet(ps, "Get-SmbShare | Remove-SmbShare -Force; Get-SmbShare") == []
