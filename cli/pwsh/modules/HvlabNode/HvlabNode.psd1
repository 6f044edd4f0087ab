@{
    RootModule        = 'HvlabNode.psm1'
    ModuleVersion     = '1.0.0.0'
    Description       = 'The services, event logs and volumes of an hvlab node.'
    CmdletsToExport   = @(
        'Get-Service', 'Start-Service', 'Stop-Service', 'Restart-Service', 'Set-Service'
        'Get-WinEvent', 'Get-EventLog', 'Get-Volume'
    )
    AliasesToExport   = @()
    FunctionsToExport = @()
    FormatsToProcess  = 'HvlabNode.Format.ps1xml'
}
