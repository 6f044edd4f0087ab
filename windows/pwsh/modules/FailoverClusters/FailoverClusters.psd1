@{
    RootModule = 'FailoverClusters.psm1'
    ModuleVersion = '2.0.0.0'
    GUID = '6f1d0c52-7a3e-4b98-9c41-2e5b8d07a6f3'
    Author = 'hvlab'
    Description = 'The cmdlets of Windows Server Failover Clustering, for hvlab clusters.'
    PowerShellVersion = '7.4'
    FormatsToProcess = 'FailoverClusters.Format.ps1xml'
    FunctionsToExport = @()
    # make docs derives these lists from windows/pwsh/catalogue.
    AliasesToExport = @(
        'Add-VMToCluster', 'Remove-VMFromCluster'
    )
    CmdletsToExport = @(
        'Add-ClusterCheckpoint', 'Add-ClusterDisk', 'Add-ClusterExcludedAdapter',
        'Add-ClusterFabricControllerManagerRole', 'Add-ClusterFileServerRole', 'Add-ClusterGenericApplicationRole',
        'Add-ClusterGenericScriptRole', 'Add-ClusterGenericServiceRole', 'Add-ClusterGroup',
        'Add-ClusterGroupSetDependency', 'Add-ClusterGroupToAffinityRule', 'Add-ClusterGroupToSet', 'Add-ClusterNode',
        'Add-ClusterPrintServerRole', 'Add-ClusterResource', 'Add-ClusterResourceDependency', 'Add-ClusterResourceType',
        'Add-ClusterScaleOutFileServerRole', 'Add-ClusterServerRole', 'Add-ClusterSharedVolume',
        'Add-ClusterSharedVolumeToAffinityRule', 'Add-ClusterStorageNode', 'Add-ClusterVMMonitoredItem',
        'Add-ClusterVirtualMachineRole', 'Add-ClusteriSCSITargetServerRole', 'Add-WorkgroupClusterNode',
        'Backup-ClusterKeyValueStore', 'Block-ClusterAccess', 'Clear-ClusterDiskReservation', 'Clear-ClusterNode',
        'Disable-AccelNetManagement', 'Disable-AccelNetVM', 'Enable-AccelNetManagement', 'Enable-AccelNetVM',
        'Export-HealthAgentConfig', 'Get-AccelNetManagement', 'Get-AccelNetManagementPreReq', 'Get-AccelNetVM',
        'Get-Cluster', 'Get-ClusterAccess', 'Get-ClusterAffinityRule', 'Get-ClusterAvailableDisk',
        'Get-ClusterBitLockerProtector', 'Get-ClusterCheckpoint', 'Get-ClusterCredential', 'Get-ClusterDiagnosticInfo',
        'Get-ClusterExcludedAdapter', 'Get-ClusterFaultDomain', 'Get-ClusterFaultDomainXML', 'Get-ClusterGroup',
        'Get-ClusterGroupSet', 'Get-ClusterGroupSetDependency', 'Get-ClusterHCSVM', 'Get-ClusterKeyValueStore',
        'Get-ClusterKeyValueStoreManager', 'Get-ClusterLog', 'Get-ClusterNetwork', 'Get-ClusterNetworkInterface',
        'Get-ClusterNode', 'Get-ClusterNodeSupportedVersion', 'Get-ClusterOwnerNode', 'Get-ClusterParameter',
        'Get-ClusterQuorum', 'Get-ClusterResource', 'Get-ClusterResourceDependency',
        'Get-ClusterResourceDependencyReport', 'Get-ClusterResourceType', 'Get-ClusterSharedVolume',
        'Get-ClusterSharedVolumeState', 'Get-ClusterStorageNode', 'Get-ClusterVMMonitoredItem',
        'Get-VMAdaptersConnectedToEnabledIntentSwitch', 'Grant-ClusterAccess', 'Import-HealthAgentConfig',
        'Invoke-HealthCommand', 'Move-ClusterGroup', 'Move-ClusterResource', 'Move-ClusterSharedVolume',
        'Move-ClusterVirtualMachineRole', 'New-Cluster', 'New-ClusterAffinityRule', 'New-ClusterAvailabilitySet',
        'New-ClusterFaultDomain', 'New-ClusterGroupSet', 'New-ClusterHCSVM', 'New-ClusterKeyValueStore',
        'New-ClusterKeyValueStoreManager', 'New-ClusterLogParser', 'New-ClusterNameAccount', 'New-ClusterNodeLogParser',
        'New-WorkgroupCluster', 'New-WorkgroupClusterAdminUser', 'Remove-Cluster', 'Remove-ClusterAccess',
        'Remove-ClusterAffinityRule', 'Remove-ClusterCheckpoint', 'Remove-ClusterExcludedAdapter',
        'Remove-ClusterFabricControllerManagerRole', 'Remove-ClusterFaultDomain', 'Remove-ClusterGroup',
        'Remove-ClusterGroupFromAffinityRule', 'Remove-ClusterGroupFromSet', 'Remove-ClusterGroupSet',
        'Remove-ClusterGroupSetDependency', 'Remove-ClusterHCSVM', 'Remove-ClusterKeyValueStore',
        'Remove-ClusterKeyValueStoreManager', 'Remove-ClusterNameAccount', 'Remove-ClusterNode',
        'Remove-ClusterResource', 'Remove-ClusterResourceDependency', 'Remove-ClusterResourceType',
        'Remove-ClusterSharedVolume', 'Remove-ClusterSharedVolumeFromAffinityRule', 'Remove-ClusterStorageNode',
        'Remove-ClusterVMMonitoredItem', 'Remove-WorkgroupCluster', 'Remove-WorkgroupClusterAdminUsers',
        'Remove-WorkgroupClusterCertificates', 'Remove-WorkgroupClusterNode', 'Rename-ClusterSharedVolume',
        'Repair-ClusterCertificate', 'Repair-ClusterNameAccount', 'Repair-ClusterSharedVolume',
        'Reset-ClusterVMMonitoredState', 'Restore-ClusterKeyValueStore', 'Resume-ClusterNode',
        'Resume-ClusterPhysicalDiskResource', 'Resume-ClusterResource', 'Set-AccelNetManagement', 'Set-AccelNetVM',
        'Set-ClusterAffinityRule', 'Set-ClusterBitLockerProtector', 'Set-ClusterExcludedAdapter',
        'Set-ClusterFaultDomain', 'Set-ClusterFaultDomainXML', 'Set-ClusterGroupSet', 'Set-ClusterHCSVM',
        'Set-ClusterLog', 'Set-ClusterOwnerNode', 'Set-ClusterParameter', 'Set-ClusterQuorum',
        'Set-ClusterResourceDependency', 'Set-ClusterStorageNode', 'Set-WorkgroupClusterRemotingConfiguration',
        'Show-ClusterExpectedNetworkTopology', 'Start-Cluster', 'Start-ClusterGroup', 'Start-ClusterHCSVM',
        'Start-ClusterNode', 'Start-ClusterPhysicalDiskResource', 'Start-ClusterResource', 'Start-WorkgroupCluster',
        'Stop-Cluster', 'Stop-ClusterGroup', 'Stop-ClusterHCSVM', 'Stop-ClusterNode', 'Stop-ClusterResource',
        'Stop-WorkgroupCluster', 'Suspend-ClusterNode', 'Suspend-ClusterPhysicalDiskResource',
        'Suspend-ClusterResource', 'Test-Cluster', 'Test-ClusterResourceFailure', 'Test-WorkgroupCluster',
        'Test-WorkgroupClusterRemoting', 'Update-ClusterFunctionalLevel', 'Update-ClusterIPResource',
        'Update-ClusterNetworkNameResource', 'Update-ClusterVirtualMachineConfiguration'
    )
}
