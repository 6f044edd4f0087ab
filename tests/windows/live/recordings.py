"""What two real clusters reported. The facts are taken from these public recordings:

* 2012 R2: ananace/fog-hyperv, ec1ee6e, lib/fog/hyperv/requests/compute/mock_files (MIT).
* 2022: prometheus-community/windows_exporter, 1754d58, internal/headers/clusapi/testdata
  (Apache-2.0). Its resource is a Generic Service, which we compare with a VM's.
"""

from dataclasses import dataclass, field

NOT_SET = 0xFFFFFFFF
NO_ID = "00000000-0000-0000-0000-000000000000"


@dataclass(frozen=True)
class Recorded:
    """The properties of one recorded object. An enum is given by its number or its name."""

    expression: str
    """Gets the like object from the lab."""

    values: dict
    own: str = ""
    """Those whose values belong to that site, such as names, sizes and its own settings."""

    differences: dict = field(default_factory=dict)
    """What a strict lab has instead. docs/internals/windows-facts.md lists them."""


def of(value, names):
    return dict.fromkeys(names.split(), value)


CLUSTER_IN_BOTH = {
    **of(0, "BackupInProgress ClusterEnforcedAntiAffinity DatabaseReadWriteMode"),
    **of(0, "IgnorePersistentStateOnStartup LogResourceControls LowerQuorumPriorityNodeId"),
    **of(1, "CsvBalancer DrainOnShutdown DynamicQuorum MinimumPreemptorPriority"),
    **of(1, "NetftIPSecEnabled SecurityLevel"),
    **of([], "SharedVolumeCompatibleFilters SharedVolumeIncompatibleFilters"),
    "AddEvictDelay": 60,
    "ClusSvcRegroupTickInMilliseconds": 300,
    "ClusterGroupWaitDelay": 120,
    "ClusterLogLevel": 3,
    "CrossSubnetDelay": 1000,
    "Description": "",
    "EnableSharedVolumes": "Enabled",
    "MessageBufferLength": 50,
    "MinimumNeverPreemptPriority": 3000,
    "PlumbAllCrossSubnetRoutes": 0,
    "QuorumArbitrationTimeMax": 20,
    "RequestReplyTimeout": 60,
    "SameSubnetDelay": 1000,
    "SharedVolumeVssWriterOperationTimeout": 1800,
    "WitnessDatabaseWriteTimeout": 300,
    "WitnessRestartInterval": 15,
}
OWN_IN_BOTH = "RecentEventsResetTime SharedVolumeSecurityDescriptor ShutdownTimeoutInMinutes"

OF_2022 = {
    "Cluster": Recorded(
        "Get-Cluster",
        {
            **CLUSTER_IN_BOTH,
            **of(0, "PlacementOptions S2DBusTypes S2DOptimizations SecurityLevelForStorage"),
            **of(1, "AutoAssignNodeSite AutoBalancerLevel DetectManagedEvents"),
            **of(1, "MaximumParallelMigrations SetSMBBandwidthLimit UseRdmaForStorage"),
            "AutoBalancerMode": 2,
            "BlockCacheSize": 1024,
            "ClusSvcHangTimeout": 135,
            "ClusSvcRegroupStageTimeout": 15,
            "ClusterLogSize": 1536,
            "CrossSiteDelay": 1000,
            "CrossSiteThreshold": 20,
            "CrossSubnetThreshold": 30,
            "DefaultNetworkRole": 3,
            "DetectManagedEventsThreshold": 60,
            "DumpPolicy": 0x52011119,
            "EnabledEventLogs": [
                "Microsoft-Windows-Hyper-V-VmSwitch-Diagnostic,4,0xFFFFFFFD",
                "Microsoft-Windows-SMBDirect/Debug,4",
                "Microsoft-Windows-SMBServer/Analytic",
                "Microsoft-Windows-Kernel-LiveDump/Analytic",
            ],
            "GroupDependencyTimeout": 600,
            "HangRecoveryAction": 6,
            "PreferredSite": "",
            "QuarantineDuration": 7200,
            "QuarantineThreshold": 3,
            "ResiliencyDefaultPeriod": 240,
            "ResiliencyLevel": 2,
            "RouteHistoryLength": 40,
            "S2DCacheBehavior": 88,
            "S2DCacheDesiredState": 2,
            "S2DCacheFlashReservePercent": 0,
            "S2DCachePageSizeKBytes": 16,
            "S2DIOLatencyThreshold": 10_000,
            "SameSubnetThreshold": 30,
            "SMBBandwidthLimitFactor": 2500,
            "UseClientAccessNetworksForSharedVolumes": 2,
            "WprSessionCoolOffTime": 600,
            "WprSessionCount": 2,
        },
        own=OWN_IN_BOTH,  # and the security descriptor, which only Get-ClusterAccess shows
        differences={
            # That cluster ran in Azure, where 30 may be a default of its own.
            **of(20, "CrossSubnetThreshold SameSubnetThreshold"),
            **of(None, "S2DCacheBehavior S2DCacheDesiredState S2DCacheFlashReservePercent"),
            "EnabledEventLogs": [],
        },
    ),
    "ClusterResource": Recorded(
        "Get-ClusterResource 'Virtual Machine on'",
        {
            **of(NOT_SET, "IsAlivePollInterval LooksAlivePollInterval"),
            **of(600_000, "RestartPeriod RetryPeriodOnFailure"),
            **of(0, "LastOperationStatusCode ResourceSpecificData1 ResourceSpecificData2"),
            **of("", "Description ResourceSpecificStatus"),
            "DeadlockTimeout": 300_000,
            "EmbeddedFailureAction": 2,
            "PendingTimeout": 180_000,
            "PersistentState": 1,
            "RestartAction": 2,
            "RestartDelay": 500,
            "RestartThreshold": 1,
            "SeparateMonitor": False,
            "StatusInformation": 0,
        },
        own="MonitorProcessId Name ResourceType",
    ),
    "IP Address": Recorded(
        """$values = @{}
        Get-ClusterResource 'Cluster IP Address' | Get-ClusterParameter |
            ForEach-Object { $values[$_.Name] = $_.Value }
        [pscustomobject]$values""",
        {
            "DhcpAddress": "0.0.0.0",
            "DhcpServer": "255.255.255.255",
            "DhcpSubnetMask": "255.0.0.0",
            **of(0, "LeaseExpiresTime LeaseObtainedTime"),
        },
        differences=of(
            None, "DhcpAddress DhcpServer DhcpSubnetMask LeaseExpiresTime LeaseObtainedTime"
        ),
    ),
}

PART = {"IsDeleted": False, "VMSnapshotId": NO_ID, "VMSnapshotName": None}
PART_OWN = "ComputerName VMId VMName"
PART_DIFFERENCES = {"VMSnapshotName": ""}
SLOT_OWN = f"{PART_OWN} ControllerLocation ControllerNumber ControllerType Id Name"

VM = {
    **of(0, "AutomaticStartDelay CPUUsage ReplicationHealth ReplicationMode ReplicationState"),
    **of(1, "NumaNodesCount NumaSocketCount"),
    **of(None, "IntegrationServicesVersion ParentSnapshotId ParentSnapshotName RemoteFxAdapter"),
    **of(None, "SecondaryOperationalStatus SecondaryStatusDescription"),
    **of(False, "IsDeleted ResourceMeteringEnabled SmartPagingFileInUse"),
    **of("Operating normally", "PrimaryStatusDescription Status"),
    **of("", "MemoryStatus Notes"),
    "AutomaticStopAction": 3,
    "FibreChannelHostBusAdapters": [],
    "MemoryMaximum": 1 << 40,
    "OperationalStatus": [2],
    "PrimaryOperationalStatus": 2,
    "StatusDescriptions": ["Operating normally"],
    "Version": "5.0",
}
VM_OWN = """AutomaticStartAction ComPort1 ComPort2 ComputerName ConfigurationLocation CreationTime
    DVDDrives DynamicMemoryEnabled FloppyDrive Generation HardDrives Id IsClustered MemoryStartup
    Name NetworkAdapters Path ProcessorCount SizeOfSystemFiles SmartPagingFilePath
    SnapshotFileLocation Uptime VMId VMIntegrationService VMName"""

UNUSED_LISTS = "MandatoryFeatureId MandatoryFeatureName"
UNUSED_NAMES = "PoolName TestReplicaPoolName TestReplicaSwitchName"
ANY_ADAPTER = {
    **PART,
    **of(0, "BandwidthPercentage DynamicIPAddressLimit PortMirroringMode StormLimit"),
    **of(1, "AllowTeaming DhcpGuard IeeePriorityTag MacAddressSpoofing RouterGuard"),
    **of(False, "IsExternalAdapter IsLegacy VFDataPathActive"),
    **of(None, "BandwidthSetting VMQueue"),
    **of([], "AclList ExtendedAclList RoutingDomainList"),
    "Connected": True,
    "CurrentIsolationMode": 3,
    "IPsecOffloadMaxSA": 512,
    "VirtualSubnetId": 0,
    "VMQWeight": 100,
}
ADAPTER = {
    **ANY_ADAPTER,
    **of([], UNUSED_LISTS),
    **of("", UNUSED_NAMES),
    **of(0, "IovInterruptModeration IovWeight"),
    **of(True, "ClusterMonitored DynamicMacAddressEnabled"),
    "IovQueuePairsRequested": 1,
    "IsManagementOs": False,
    "Name": "Network Adapter",
    "VirtualFunction": None,
}
ADAPTER_OWN = f"""{PART_OWN} AdapterId Id IPAddresses IsolationSetting MacAddress SwitchId
    SwitchName VlanSetting"""
ADAPTER_USAGE = "IovQueuePairsAssigned IovUsage IPsecOffloadSAUsage VmqUsage"

OF_2012R2 = {
    "Cluster": Recorded(
        "Get-Cluster",
        {
            **CLUSTER_IN_BOTH,
            **of(0, "BlockCacheSize FixQuorum PreventQuorum WitnessDynamicWeight"),
            **of(5, "ClusSvcRegroupOpeningTimeout ClusSvcRegroupPruningTimeout"),
            "AdministrativeAccessPoint": 1,
            "ClusSvcHangTimeout": 60,
            "ClusSvcRegroupStageTimeout": 5,
            "ClusterLogSize": 300,
            "CrossSubnetThreshold": 20,
            "DefaultNetworkRole": 2,
            "HangRecoveryAction": 3,
            "RootMemoryReserved": NOT_SET,
            "RouteHistoryLength": 20,
            "SameSubnetThreshold": 10,
            "SharedVolumesRoot": r"C:\ClusterStorage",
            "UseClientAccessNetworksForSharedVolumes": 0,
        },
        own=f"{OWN_IN_BOTH} Domain Id Name",
    ),
    "ClusterNode": Recorded(
        "Get-ClusterNode node1",
        {
            **of(0, "DrainStatus NeedsPreventQuorum State"),
            **of(1, "DynamicWeight NodeWeight"),
            **of("", "CSDVersion Description"),
            **of(533_888, "NodeHighestVersion NodeLowestVersion"),
            "BuildNumber": 9600,
            "DrainTarget": NOT_SET,
            "Id": "1",
            "MajorVersion": 6,
            "MinorVersion": 3,
        },
        own="Cluster Name NodeInstanceID NodeName",
    ),
    "VirtualMachine, off": Recorded(
        "Get-VM off",
        {
            **VM,
            **of(0, "MemoryAssigned MemoryDemand"),
            **of(None, "Heartbeat NumaAligned"),
            "IntegrationServicesState": "",
            "MemoryMinimum": 512 << 20,
            "State": 3,
        },
        own=VM_OWN,
        differences={"NumaAligned": True},
    ),
    "VirtualMachine, running": Recorded(
        "Get-VM on",
        {**VM, "State": 2},
        # Its guest had no integration services.
        own=f"""{VM_OWN} Heartbeat IntegrationServicesState MemoryAssigned MemoryDemand
            MemoryMinimum NumaAligned""",
    ),
    "VMComPort": Recorded(
        "(Get-VM off).ComPort1",
        {**PART, "Name": "COM 1", "Path": ""},
        own=f"{PART_OWN} Id",
        differences=PART_DIFFERENCES,
    ),
    "VMBios": Recorded(
        "Get-VMBios off",
        {**PART, "NumLockEnabled": False},
        own=f"{PART_OWN} StartupOrder",
        differences=PART_DIFFERENCES,
    ),
    "VMFirmware": Recorded(
        "Get-VMFirmware second",
        {**PART, "PreferredNetworkBootProtocol": 0},
        own=f"{PART_OWN} BootOrder SecureBoot",
        differences=PART_DIFFERENCES,
    ),
    "VMBootSource": Recorded(
        "(Get-VMFirmware second).BootOrder | Where-Object BootType -eq Network",
        {**PART, "BootType": 2, "Description": "EFI Network"},
        own=f"{PART_OWN} Device FirmwarePath",
        differences=PART_DIFFERENCES,
    ),
    "DvdDrive": Recorded(
        "Get-VMDvdDrive off",
        {**PART, "DvdMediaType": 0, **of(None, "Path PoolName")},
        own=SLOT_OWN,
        differences={**PART_DIFFERENCES, "PoolName": "Primordial"},
    ),
    "VMFloppyDiskDrive": Recorded(
        "(Get-VM off).FloppyDrive",
        {**PART, "Name": "Diskette Drive", **of(None, "Path PoolName")},
        own=f"{PART_OWN} Id",
        differences={**PART_DIFFERENCES, "PoolName": "Primordial"},
    ),
    "HardDiskDrive": Recorded(
        "Get-VMHardDiskDrive off",
        {
            **PART,
            **of(0, "MaximumIOPS MinimumIOPS"),
            "DiskNumber": None,
            "PoolName": "Primordial",
            "SupportPersistentReservations": False,
        },
        own=f"{SLOT_OWN} Path",
        differences=PART_DIFFERENCES,
    ),
    "VirtualHardDisk": Recorded(
        "Get-VMHardDiskDrive off | Get-VHD",
        {
            **of(None, "DiskNumber MinimumSize Number ParentPath"),
            **of(3, "VhdFormat VhdType"),
            "Alignment": 1,
            "Attached": False,
            "BlockSize": 32 << 20,
            "FileSize": 4 << 20,
            "FragmentationPercentage": 0,
            "IsDeleted": False,
            "LogicalSectorSize": 512,
            "PhysicalSectorSize": 4096,
            "Size": 127 << 30,
        },
        own="ComputerName DiskIdentifier Path",
        differences={"IsDeleted": None, "ParentPath": ""},
    ),
    "VMHost": Recorded(
        "Get-VMHost",
        {
            **of(2, "MaximumStorageMigrations MaximumVirtualMachineMigrations"),
            **of(True, "NumaSpanningEnabled VirtualMachineMigrationEnabled"),
            "IovSupport": False,
            "ResourceMeteringSaveInterval": "01:00:00",
        },
        own="""ComputerName EnableEnhancedSessionMode ExternalNetworkAdapters FibreChannelWwnn
            FibreChannelWwpnMaximum FibreChannelWwpnMinimum FullyQualifiedDomainName HostNumaStatus
            InternalNetworkAdapters IovSupportReasons LogicalProcessorCount MacAddressMaximum
            MacAddressMinimum MemoryCapacity Name NumaStatus UseAnyNetworkForMigration
            VirtualHardDiskPath VirtualMachineMigrationAuthenticationType
            VirtualMachineMigrationPerformanceOption VirtualMachinePath""",
    ),
    "VMNetworkAdapter, off": Recorded(
        "Get-VMNetworkAdapter off",
        {**ADAPTER, **of(None, f"{ADAPTER_USAGE} Status StatusDescription")},
        own=ADAPTER_OWN,
        differences={**PART_DIFFERENCES, **of(0, ADAPTER_USAGE)},
    ),
    "VMNetworkAdapter, running": Recorded(
        "Get-VMNetworkAdapter on",
        {**ADAPTER, **of(0, ADAPTER_USAGE), "Status": [2], "StatusDescription": ["OK"]},
        own=ADAPTER_OWN,
        differences=PART_DIFFERENCES,
    ),
    "VMInternalNetworkAdapter": Recorded(
        "Get-VMNetworkAdapter -ManagementOS | Select-Object -First 1",
        {
            **ANY_ADAPTER,
            **of(None, f"{UNUSED_LISTS} {UNUSED_NAMES} IPAddresses VMName"),
            **of(0, "IPsecOffloadSAUsage VmqUsage"),
            "DynamicMacAddressEnabled": False,
            "IsManagementOs": True,
            "Status": [2],
            "StatusDescription": ["OK"],
            "VMId": NO_ID,
        },
        own="""AdapterId ComputerName DeviceId Id IsolationSetting MacAddress Name SwitchId
            SwitchName VlanSetting""",
        differences={
            **PART_DIFFERENCES,
            **of([], f"{UNUSED_LISTS} IPAddresses"),
            **of("", UNUSED_NAMES),
            "DynamicMacAddressEnabled": True,
        },
    ),
    "VMSwitch": Recorded(
        "Get-VMSwitch external",
        {
            **of(0, "AvailableIPSecSA AvailableVMQueues DefaultFlowMinimumBandwidthWeight"),
            **of(0, "IovQueuePairCount IovQueuePairsInUse IovVirtualFunctionCount"),
            **of(0, "IovVirtualFunctionsInUse NumberIPSecSAAllocated NumberVmqAllocated"),
            **of(False, "IovEnabled IovSupport IsDeleted"),
            "AllowManagementOS": True,
            "BandwidthPercentage": 10,
            "BandwidthReservationMode": 2,
            "Notes": "",
            "SwitchType": 2,
        },
        own="""ComputerName DefaultFlowMinimumBandwidthAbsolute Extensions Id IovSupportReasons Name
            NetAdapterInterfaceDescription""",
        differences={"BandwidthPercentage": 0, "BandwidthReservationMode": 3},
    ),
}

RECORDINGS = {"2012r2": OF_2012R2, "2022": OF_2022}
