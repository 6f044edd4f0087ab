<#
.SYNOPSIS
Writes the configuration of this node's Hyper-V failover cluster to a JSON file, for hvlab topology import.

.DESCRIPTION
Run it as an administrator on a node. It changes nothing in the cluster, and writes only that file. It reads no
notes, descriptions, accounts, keys or contents of disks. What it cannot read is a warning, is listed in the file,
and makes the exit code 1.

.PARAMETER Path
The file to write.

.PARAMETER Anonymize
Replace names, subnets and paths by numbered ones, and leave out the text of errors.
#>
[CmdletBinding()]
param([string] $Path = 'cluster.json', [switch] $Anonymize)

$ErrorActionPreference = 'Stop'

# PowerShell 7 gets the cluster's objects as copies, which lack their data and which the cmdlets reject.
if ($PSVersionTable.PSEdition -eq 'Core' -and $PSVersionTable.Platform -eq 'Win32NT') {
    throw 'PowerShell 7 cannot read a failover cluster. Use Windows PowerShell: powershell.exe -File collect.ps1'
}

# A property that a release lacks is left out.
$ClusterProperties = 'AddEvictDelay', 'AutoBalancerLevel', 'AutoBalancerMode', 'ClusSvcRegroupOpeningTimeout',
    'ClusSvcRegroupPruningTimeout', 'ClusSvcRegroupStageTimeout', 'ClusterEnforcedAntiAffinity', 'ClusterGroupWaitDelay',
    'ClusterLogLevel', 'ClusterLogSize', 'CrossSubnetDelay', 'CrossSubnetThreshold', 'DrainOnShutdown', 'DynamicQuorum',
    'LowerQuorumPriorityNodeID', 'MaximumParallelMigrations', 'MinimumNeverPreemptPriority', 'MinimumPreemptorPriority',
    'QuarantineDuration', 'QuarantineThreshold', 'QuorumArbitrationTimeMax', 'RequestReplyTimeout',
    'ResiliencyDefaultPeriod', 'ResiliencyLevel', 'S2DEnabled', 'SameSubnetDelay', 'SameSubnetThreshold',
    'ShutdownTimeoutInMinutes'
$GroupProperties = 'AutoFailbackType', 'FailbackWindowEnd', 'FailbackWindowStart', 'FailoverPeriod', 'FailoverThreshold',
    'PersistentState', 'Priority', 'ResiliencyPeriod'
$ResourceProperties = 'DeadlockTimeout', 'IsAlivePollInterval', 'LooksAlivePollInterval', 'PendingTimeout',
    'RestartAction', 'RestartPeriod', 'RestartThreshold', 'RetryPeriodOnFailure'
$ResourceParameters = 'CheckHeartbeat', 'DefaultMoveType', 'OfflineAction'
$HostSettings = 'EnableEnhancedSessionMode', 'MaximumStorageMigrations', 'MaximumVirtualMachineMigrations',
    'NumaSpanningEnabled', 'UseAnyNetworkForMigration', 'VirtualMachineMigrationAuthenticationType',
    'VirtualMachineMigrationEnabled', 'VirtualMachineMigrationPerformanceOption'
$VMSettings = 'AutomaticCriticalErrorAction', 'AutomaticCriticalErrorActionTimeout', 'AutomaticStartAction',
    'AutomaticStartDelay', 'AutomaticStopAction', 'CheckpointType', 'DynamicMemoryEnabled', 'Generation', 'ProcessorCount',
    'Version'

$problems = New-Object System.Collections.ArrayList
$aliases = @{}

# With -Anonymize, returns the number of a name among those of its kind. Case does not matter.
function Get-AliasNumber([string] $Kind, [string] $Name) {
    if (-not $aliases.ContainsKey($Kind)) { $aliases[$Kind] = @{} }
    if (-not $aliases[$Kind].ContainsKey($Name)) { $aliases[$Kind][$Name] = $aliases[$Kind].Count + 1 }
    $aliases[$Kind][$Name]
}

# Returns the names of objects or strings, as the file shows them.
function Get-ShownName([string] $Kind, $Items) {
    foreach ($item in $Items) {
        $name = Get-Name $item
        if ($name -and $Anonymize) { '{0}{1:d4}' -f $Kind, (Get-AliasNumber $Kind $name) } elseif ($name) { $name }
    }
}

# Some releases give a string where others give an object, whose text may be translated.
function Get-Name($Item) {
    if ($Item -is [string]) { "$Item" } else { "$($Item.Name)" }
}

function Get-Subnet($Network) {
    if ($Network.Ipv4Addresses) { '{0}/{1}' -f @($Network.Ipv4Addresses)[0], @($Network.Ipv4PrefixLengths)[0] } else { '' }
}

# Returns the first bits of the address of an IPv4 subnet, as text.
function Get-Prefix([string] $Subnet, [int] $Length) {
    $bytes = ([ipaddress] $Subnet.Split('/')[0]).GetAddressBytes()
    (-join ($bytes | ForEach-Object { [Convert]::ToString($_, 2).PadLeft(8, '0') })).Substring(0, $Length)
}

# With -Anonymize, a part of a cluster network becomes that whole network.
function Get-ShownSubnet([string] $Subnet) {
    if (-not $Anonymize -or -not $Subnet) { return $Subnet }
    foreach ($whole in $networks | ForEach-Object { Get-Subnet $_ } | Where-Object { $_ }) {
        $length = $whole.Split('/')[1]
        if ((Get-Prefix $whole $length) -eq (Get-Prefix $Subnet $length)) { $Subnet = $whole }
    }
    $number = Get-AliasNumber 'subnet' $Subnet
    '10.{0}.{1}.0/24' -f [int][Math]::Floor($number / 256), ($number % 256)
}

# Copies the named members that an object or hashtable has. Enums become words, or numbers with -AsNumber.
function Select-Member($Source, [string[]] $Names, [switch] $AsNumber) {
    $copy = [ordered]@{}
    foreach ($name in $Names) {
        $value = $Source.$name
        if ($null -eq $value) { continue }
        if ($value -is [bool] -and -not $AsNumber) { $copy[$name] = [bool] $value }
        elseif ($AsNumber -or ($value -is [ValueType] -and $value -isnot [Enum])) { $copy[$name] = [long] $value }
        else { $copy[$name] = "$value" }
    }
    $copy
}

# Runs a step. If it fails, that is recorded, and the rest is still collected.
function Invoke-Step([string] $Subject, [scriptblock] $Step) {
    try { & $Step }
    catch {
        Write-Warning "Cannot read ${Subject}: $($_.Exception.Message)"
        $reason = if ($Anonymize) { "$($_.CategoryInfo.Category)" } else { "$($_.Exception.Message)" }
        [void] $problems.Add([ordered]@{ Subject = $Subject; Reason = $reason })
    }
}

# Runs a step whose CIM function or service a node may lack. The import lists what is then unknown.
function Invoke-OptionalStep([string] $Command, [scriptblock] $Step) {
    if (-not (Get-Command -Name $Command -CommandType Function -ErrorAction SilentlyContinue)) { return }
    try { $complete = & $Step; $complete }
    catch { Write-Verbose "$Command failed: $($_.Exception.Message)" }
}

function Get-PrivateProperty($Object) {
    $values = @{}
    # hvlab warns that it lists networks by name. Windows lists them by Id, and both are understood.
    foreach ($one in Get-ClusterParameter -InputObject $Object -WarningAction SilentlyContinue) { $values[$one.Name] = $one.Value }
    $values
}

function Get-Owner($Object) {
    Get-ShownName 'node' (Get-ClusterOwnerNode -InputObject $Object).OwnerNodes
}

# Returns the name of the shared volume that has a file, or $null.
function Get-VolumeOf([string] $File) {
    foreach ($folder in $volumeFolders) {
        if ("$File\".StartsWith("$folder\", [StringComparison]::OrdinalIgnoreCase)) {
            return Get-ShownName 'volume' $folder.Split('\')[-1]
        }
    }
    $null
}

# Says where a VM's file is, if that is on no shared volume.
function Get-FileLocation([string] $File, $VM) {
    if (-not $File -or (Get-VolumeOf $File) -or $File -like '?:\ClusterStorage\*') { return $null }
    if ($File -match '^\\\\[^?.]') { return 'Share' }
    $entry = $vmResources["Virtual Machine $($VM.Id)"]
    if ($entry -and (Get-Name $entry[0].OwnerGroup) -in $groupsWithDisks) { 'ClusterDisk' } else { 'Local' }
}

# Returns the name of the cluster network that has an address, or '?'.
function Get-NetworkOf([string] $Address) {
    foreach ($network in $networks | Where-Object { Get-Subnet $_ }) {
        $subnet = Get-Subnet $network
        $length = $subnet.Split('/')[1]
        if ((Get-Prefix $subnet $length) -eq (Get-Prefix $Address $length)) { return Get-ShownName 'network' $network }
    }
    '?'
}

# A node may be in a chassis, and that in a rack.
function Get-SiteOf([string] $Name) {
    foreach ($level in 1..4) {
        $domain = @($faultDomains | Where-Object { $_.Name -eq $Name })[0]
        if ("$($domain.Type)" -eq 'Site') { return Get-ShownName 'site' $Name }
        $Name = $domain.ParentName
    }
    $null
}

function Get-ShownIso([string] $File) {
    if (-not $Anonymize) { return $File }
    $volume = Get-VolumeOf $File
    $folder = if ($volume) { "C:\ClusterStorage\$volume" } else { 'C:\ISO' }
    "$folder\$(Get-ShownName 'iso' $File).iso"
}

# Returns the physical adapters behind one that a switch is bound to, which may be a team of Windows.
function Get-PhysicalAdapter($Adapter, $All, [string] $Node) {
    if ($Adapter.HardwareInterface) { return $Adapter }
    $teamNic = Get-NetLbfoTeamNic -CimSession $Node | Where-Object { $_.InterfaceDescription -eq $Adapter.InterfaceDescription }
    $members = (Get-NetLbfoTeam -CimSession $Node | Where-Object { $_.Name -eq $teamNic.Team }).Members
    $All | Where-Object { $_.Name -in $members }
}

# If the adapters cannot be read, their fields are left out, and the import lists them as unknown.
function Get-SwitchRecord($Switch, [string] $Node) {
    $record = [ordered]@{ Name = Get-ShownName 'switch' $Switch; SwitchType = "$($Switch.SwitchType)" }
    if ($record.SwitchType -ne 'External') { return $record }
    try {
        $descriptions = @($Switch.NetAdapterInterfaceDescriptions) + $Switch.NetAdapterInterfaceDescription
        $all = @(Get-NetAdapter -CimSession $Node)
        $bound = @($all | Where-Object { $_.InterfaceDescription -in $descriptions })
        $connected = @($bound | ForEach-Object { Get-PhysicalAdapter $_ $all $Node } | Where-Object { "$($_.Status)" -eq 'Up' })
        $virtual = @(Get-VMNetworkAdapter -ManagementOS -ComputerName $Node | Where-Object { $_.SwitchName -eq $Switch.Name })
        $ids = @($bound | ForEach-Object { $_.InterfaceGuid }) + @($virtual | ForEach-Object { $_.DeviceId })
        $ids = @($ids | ForEach-Object { "$_".Trim('{', '}') })
        $carried = @($interfaces | Where-Object { (Get-Name $_.Node) -eq $Node -and "$($_.AdapterId)".Trim('{', '}') -in $ids })
        $names = @(Get-ShownName 'network' ($carried | ForEach-Object { Get-Name $_.Network } | Sort-Object))
        if ($carried.Count -lt $virtual.Count) { $names += '?' }
        $record.Networks = $names
        $record.ConnectedAdapters = $connected.Count
    }
    catch { Write-Verbose "Cannot read the adapters of a switch: $($_.Exception.Message)" }
    $record
}

function Get-NodeRecord($Node) {
    $name = $Node.Name
    $record = [ordered]@{
        Name = Get-ShownName 'node' $name
        Id = [int] $Node.Id
        State = "$($Node.State)"
        Version = '{0}.{1}.{2}' -f $Node.MajorVersion, $Node.MinorVersion, $Node.BuildNumber
        NodeWeight = $Node.NodeWeight
        Site = Get-SiteOf $name
    }
    $record.IscsiNetworks = @(Invoke-OptionalStep 'Get-IscsiConnection' {
        Get-IscsiConnection -CimSession $name | ForEach-Object { Get-NetworkOf $_.TargetAddress } | Sort-Object -Unique
    })
    Invoke-Step "the Hyper-V settings of node $($record.Name)" {
        $vmHost = Get-VMHost -ComputerName $name
        $record.MemoryCapacity = $vmHost.MemoryCapacity
        $record.LogicalProcessorCount = $vmHost.LogicalProcessorCount
        $record.Settings = Select-Member $vmHost $HostSettings
        $record.Switches = @(Get-VMSwitch -ComputerName $name | Sort-Object Name | ForEach-Object { Get-SwitchRecord $_ $name })
        $record.MigrationNetworks = @(Get-VMMigrationNetwork -ComputerName $name | Sort-Object Priority, Subnet | ForEach-Object {
            [ordered]@{ Subnet = Get-ShownSubnet $_.Subnet; Priority = $_.Priority }
        })
    }
    Invoke-Step "the processor of node $($record.Name)" {
        $record.Processor = "$(@(Get-CimInstance -ClassName Win32_Processor -ComputerName $name)[0].Name)".Trim()
    }
    $record
}

function Get-ResourceRecord($Id, [string] $Type) {
    if (-not $vmResources.ContainsKey("$Type $Id")) { return $null }
    $resource, $parameters = $vmResources["$Type $Id"]
    $record = Select-Member $resource $ResourceProperties -AsNumber
    foreach ($one in (Select-Member $parameters $ResourceParameters -AsNumber).GetEnumerator()) { $record[$one.Key] = $one.Value }
    $record.PossibleOwners = @(Get-Owner $resource | Sort-Object)
    $record
}

function Get-VMRecord($VM) {
    $record = [ordered]@{
        Name = Get-ShownName 'vm' $VM
        Node = Get-ShownName 'node' $VM.ComputerName
        State = "$($VM.State)"
        MemoryStartup = $VM.MemoryStartup
        MemoryAssigned = $VM.MemoryAssigned
        Volume = Get-VolumeOf $VM.ConfigurationLocation
        Location = Get-FileLocation $VM.ConfigurationLocation $VM
        Settings = Select-Member $VM $VMSettings
    }
    $processor = Get-VMProcessor -VM $VM
    $record.Settings.CompatibilityForMigrationEnabled = [bool] $processor.CompatibilityForMigrationEnabled
    $record.Settings.ProcessorMaximum = $processor.Maximum
    $record.Settings.ProcessorRelativeWeight = $processor.RelativeWeight
    $record.Settings.ProcessorReserve = $processor.Reserve
    if ($VM.DynamicMemoryEnabled) {
        $memory = Get-VMMemory -VM $VM
        $record.Settings.MemoryMinimum = $memory.Minimum
        $record.Settings.MemoryMaximum = $memory.Maximum
        $record.Settings.MemoryBuffer = $memory.Buffer
        $record.Settings.MemoryPriority = $memory.Priority
        $record.Settings.MemoryDemand = $VM.MemoryDemand
    }
    $record.Disks = @(foreach ($drive in $VM.HardDrives | Where-Object { $_.Path -and $null -eq $_.DiskNumber }) {
        Invoke-Step "a disk of VM $($record.Name)" {
            $vhd = $vhds["$($VM.ComputerName) $($drive.Path)"]
            if (-not $vhd) { $vhd = Get-VHD -Path $drive.Path -ComputerName $VM.ComputerName }
            [ordered]@{
                Size = $vhd.Size
                VhdType = "$($vhd.VhdType)"
                Volume = Get-VolumeOf $drive.Path
                Location = Get-FileLocation $drive.Path $VM
            }
        }
    })
    $record.Adapters = @(foreach ($adapter in $VM.NetworkAdapters) {
        [ordered]@{
            SwitchName = @(Get-ShownName 'switch' $adapter.SwitchName) -join ''
            ClusterMonitored = $adapter.ClusterMonitored
            AccessVlanId = $adapter.VlanSetting.AccessVlanId
        }
    })
    $record.Isos = @(foreach ($drive in $VM.DVDDrives) { if ($drive.Path -like '*.iso') { Get-ShownIso $drive.Path } })
    $record.Extras = @(
        if ($VM.ParentSnapshotId) { 'checkpoints' }
        if ("$($VM.ReplicationMode)" -notin '', 'None') { 'replication' }
        if ($VM.FibreChannelHostBusAdapters) { 'Fibre Channel adapters' }
        if ($VM.HardDrives | Where-Object { $null -ne $_.DiskNumber }) { 'pass-through disks' }
        if ($VM.NetworkAdapters | Where-Object { "$($_.VlanSetting.OperationMode)" -in 'Trunk', 'Private' }) { 'trunks or private VLANs' }
        if ($VM.HardDrives | Where-Object { $_.MaximumIOPS -or $_.MinimumIOPS }) { 'IOPS limits' }
        $filtered = $VM.NetworkAdapters | Where-Object {
            $bandwidth = $_.BandwidthSetting
            $isShaped = $bandwidth.MaximumBandwidth -or $bandwidth.MinimumBandwidthAbsolute -or $bandwidth.MinimumBandwidthWeight
            $isShaped -or "$($_.DhcpGuard)" -eq 'On' -or "$($_.RouterGuard)" -eq 'On' -or $_.AclList -or $_.ExtendedAclList
        }
        if ($filtered) { 'bandwidth limits, guards or ACLs' }
    )
    if ($vmResources.ContainsKey("Virtual Machine $($VM.Id)")) {
        $group = $groups[(Get-Name $vmResources["Virtual Machine $($VM.Id)"][0].OwnerGroup)]
        $record.GroupName = Get-ShownName 'vm' $group
        $record.Group = Select-Member $group $GroupProperties -AsNumber
        $record.Group.PreferredOwners = @(Get-Owner $group)
        $record.Group.AntiAffinityClassNames = @(Get-ShownName 'class' $group.AntiAffinityClassNames)
        $record.Resource = Get-ResourceRecord $VM.Id 'Virtual Machine'
        $record.Configuration = Get-ResourceRecord $VM.Id 'Virtual Machine Configuration'
        $collectedGroups[$group.Name] = $true
    }
    $record
}

function Get-NetworkList([string] $Ids) {
    foreach ($id in $Ids.Split(';')) {
        Get-ShownName 'network' ($networks | Where-Object { $id -in $_.Id, $_.Name })
    }
}

# The cmdlets of a later release are absent, or fail until the functional level is raised.
function Test-Cmdlet([string] $Name, [int] $Level) {
    $since2016['ClusterFunctionalLevel'] -ge $Level -and (Get-Command -Name $Name -ErrorAction SilentlyContinue)
}

Import-Module FailoverClusters, Hyper-V
$cluster = Get-Cluster
$since2016 = Select-Member $cluster 'ClusterFunctionalLevel', 'PreferredSite'
$nodes = @(Get-ClusterNode | Sort-Object { [int] $_.Id })
$networks = @(Get-ClusterNetwork | Sort-Object Name)
$interfaces = @(Get-ClusterNetworkInterface)
$resources = @(Invoke-Step 'the resources' { Get-ClusterResource } | Sort-Object Name)
$volumes = @(Invoke-Step 'the shared volumes' { Get-ClusterSharedVolume } |
    ForEach-Object { $volume = $_; Invoke-Step "volume $(Get-ShownName 'disk' $volume)" { $volume.SharedVolumeInfo } } |
    Where-Object { $_.FriendlyVolumeName } | Sort-Object FriendlyVolumeName)
$volumeFolders = @($volumes | ForEach-Object { $_.FriendlyVolumeName })
$quorum = Get-ClusterQuorum
$vmType = Invoke-Step 'the migration settings' { Get-PrivateProperty (Get-ClusterResourceType -Name 'Virtual Machine') }
$faultDomains = @(Invoke-OptionalStep 'Get-ClusterFaultDomain' { Get-ClusterFaultDomain })
$groupsWithDisks = @($resources | Where-Object { (Get-Name $_.ResourceType) -eq 'Physical Disk' } | ForEach-Object { Get-Name $_.OwnerGroup })
$groups, $collectedGroups, $vmResources = @{}, @{}, @{}
foreach ($one in Invoke-Step 'the groups' { Get-ClusterGroup }) { $groups[$one.Name] = $one }
foreach ($one in $resources) {
    $type = Get-Name $one.ResourceType
    if ($type -notin 'Virtual Machine', 'Virtual Machine Configuration') { continue }
    Invoke-Step "resource $(Get-ShownName 'resource' $one)" {
        $private = Get-PrivateProperty $one
        $vmResources["$type $($private.VmId)"] = $one, $private
    }
}

$result = [ordered]@{
    Format = 'hvlab-cluster'
    Version = 1
    CollectedOn = (Get-Date).ToString('yyyy-MM-dd', [Globalization.CultureInfo]::InvariantCulture)
    Name = Get-ShownName 'cluster' $cluster
    ClusterFunctionalLevel = $since2016['ClusterFunctionalLevel']
    Properties = Select-Member $cluster $ClusterProperties -AsNumber
    PreferredSite = @(Get-ShownName 'site' $since2016['PreferredSite']) -join ''
    QuorumType = "$($quorum.QuorumType)"
    Witness = $null
}
if ($null -ne $vmType.MoveTypeThreshold) { $result.Properties.MoveTypeThreshold = [long] $vmType.MoveTypeThreshold }
if ($quorum.QuorumResource) {
    $result.Witness = [ordered]@{ ResourceType = Get-Name $quorum.QuorumResource.ResourceType; State = "$($quorum.QuorumResource.State)" }
}
$result.Networks = @(foreach ($network in $networks) {
    $own = @($interfaces | Where-Object { (Get-Name $_.Network) -eq $network.Name })
    $attached = @($own | ForEach-Object { Get-Name $_.Node })
    $failed = @($own | Where-Object { "$($_.State)" -in 'Failed', 'Unreachable' } | ForEach-Object { Get-Name $_.Node })
    [ordered]@{
        Name = Get-ShownName 'network' $network
        Subnet = Get-ShownSubnet (Get-Subnet $network)
        Role = "$($network.Role)"
        Metric = $network.Metric
        State = "$($network.State)"
        Nodes = @(Get-ShownName 'node' ($nodes | Where-Object { $_.Name -in $attached }))
        FailedNodes = @(Get-ShownName 'node' ($nodes | Where-Object { $_.Name -in $failed }))
    }
})
$result.MigrationNetworkOrder = @(Get-NetworkList $vmType.MigrationNetworkOrder)
$result.MigrationExcludeNetworks = @(Get-NetworkList $vmType.MigrationExcludeNetworks)
$result.Nodes = @(foreach ($node in $nodes) { Get-NodeRecord $node })
$result.Volumes = @(foreach ($one in $volumes) {
    [ordered]@{ Name = Get-VolumeOf $one.FriendlyVolumeName; Size = $one.Partition.Size }
})
$result.BusTypes = @(Invoke-OptionalStep 'Get-Disk' {
    Get-Disk | Where-Object { $_.IsClustered } | ForEach-Object { "$($_.BusType)" } | Sort-Object -Unique
})

$vms = @(foreach ($node in $nodes) {
    Invoke-Step "the VMs of node $(Get-ShownName 'node' $node)" { Get-VM -ComputerName $node.Name }
})
$vms = @($vms | Sort-Object Name, Id)

# One request for each node. A disk that it misses is asked for again later, which shows the error.
$vhds = @{}
foreach ($owned in $vms | Group-Object ComputerName) {
    Invoke-Step "the disks of node $(Get-ShownName 'node' $owned.Name)" {
        Get-VHD -VMId $owned.Group.Id -ComputerName $owned.Name -ErrorAction SilentlyContinue |
            ForEach-Object { $vhds["$($owned.Name) $($_.Path)"] = $_ }
    }
}
$result.VMs = @(foreach ($one in $vms) { Invoke-Step "VM $(Get-ShownName 'vm' $one)" { Get-VMRecord $one } })

# An ISO on a node's own disk keeps a VM from the nodes that lack it.
$isos = @($vms | ForEach-Object { $_.DVDDrives } | ForEach-Object { $_.Path } | Where-Object { $_ -like '*.iso' } | Sort-Object -Unique)
$localIsos = @($isos | Where-Object { $_ -notlike '\\*' -and -not (Get-VolumeOf $_) })
$present = @{}
foreach ($node in $nodes | Where-Object { $localIsos }) {
    $present[$node.Name] = @(Invoke-Step "the ISOs of node $(Get-ShownName 'node' $node)" {
        Invoke-Command -ComputerName $node.Name { $using:localIsos | Where-Object { Test-Path -LiteralPath $_ } }
    })
}
$result.Isos = @(foreach ($iso in $isos) {
    $having = $nodes | Where-Object { $iso -notin $localIsos -or $iso -in $present[$_.Name] }
    [ordered]@{ Path = Get-ShownIso $iso; Nodes = @(Get-ShownName 'node' $having) }
})

$result.AffinityRules = @(if (Test-Cmdlet 'Get-ClusterAffinityRule' 11) {
    Invoke-Step 'the affinity rules' {
        foreach ($rule in Get-ClusterAffinityRule | Sort-Object Name) {
            [ordered]@{
                Name = Get-ShownName 'rule' $rule
                RuleType = "$($rule.RuleType)"
                Groups = @(Get-ShownName 'vm' ($rule.Groups | Sort-Object))
                Enabled = [bool] $rule.Enabled
                SoftAntiAffinity = [bool] $rule.SoftAntiAffinity
            }
        }
    }
})
$result.GroupSets = @(if (Test-Cmdlet 'Get-ClusterGroupSet' 9) {
    Invoke-Step 'the group sets' {
        foreach ($set in Get-ClusterGroupSet | Sort-Object Name) {
            [ordered]@{
                Name = Get-ShownName 'set' $set
                GroupNames = @(Get-ShownName 'vm' ($set.GroupNames | Sort-Object))
                ProviderNames = @(Get-ShownName 'set' ($set.ProviderNames | Sort-Object))
                StartupDelayTrigger = "$($set.StartupDelayTrigger)"
                StartupCount = $set.StartupCount
                StartupDelay = $set.StartupDelay
                IsGlobal = [bool] $set.IsGlobal
            }
        }
    }
})

$result.Others = @(
    foreach ($one in $groups.Values | Where-Object { -not $_.IsCoreGroup -and -not $collectedGroups[$_.Name] } | Sort-Object Name) {
        [ordered]@{ Name = Get-ShownName 'vm' $one; Type = "$($one.GroupType)" }
    }
    foreach ($one in $resources | Where-Object { (Get-Name $_.ResourceType) -eq 'Physical Disk' }) {
        if ($one.Name -ne (Get-Name $quorum.QuorumResource)) { [ordered]@{ Name = Get-ShownName 'disk' $one; Type = 'Physical Disk' } }
    }
)
$result.Problems = @($problems)

ConvertTo-Json -InputObject $result -Depth 8 | Set-Content -LiteralPath $Path -Encoding UTF8
Write-Host "Wrote ${Path}: $($nodes.Count) nodes, $($result.VMs.Count) VMs, $($problems.Count) problems."
if ($problems.Count) { exit 1 }
