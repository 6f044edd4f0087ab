@{
    RootModule        = 'HvlabNode.psm1'
    ModuleVersion     = '1.0.0.0'
    Description       = 'The services, event logs and volumes of an hvlab node.'
    CmdletsToExport   = @(
        'Get-Service', 'Start-Service', 'Stop-Service', 'Restart-Service', 'Set-Service'
        'Get-WinEvent', 'Get-EventLog', 'Get-Volume', 'Get-PhysicalDisk', 'Get-VirtualDisk', 'Get-StorageJob'
        'Enable-WSManCredSSP', 'Disable-WSManCredSSP', 'Get-WSManCredSSP'
        'Get-Disk', 'Get-Partition', 'Get-SmbShare', 'New-SmbShare', 'Remove-SmbShare'
        'Get-NetAdapter', 'Get-NetIPAddress', 'Test-NetConnection', 'Test-WSMan', 'Resolve-DnsName'
        'Get-ComputerInfo', 'Get-WindowsOptionalFeature', 'Get-Counter'
        'New-EventLog', 'Write-EventLog', 'Remove-EventLog', 'Get-Acl'
    )
    AliasesToExport   = 'tnc'
    FunctionsToExport = 'ImportSystemModules', 'Invoke-Ping', 'winrm'
    FormatsToProcess  = 'HvlabNode.Format.ps1xml'
}
