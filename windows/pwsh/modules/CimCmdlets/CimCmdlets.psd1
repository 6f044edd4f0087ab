@{
    RootModule        = 'CimCmdlets.psm1'
    ModuleVersion     = '1.0.0.0'
    Description       = "CIM and WMI queries of hvlab's nodes and clusters."
    CmdletsToExport   = @(
        'Get-CimInstance', 'Get-CimAssociatedInstance', 'Get-WmiObject', 'Invoke-CimMethod', 'New-CimInstance'
        'New-CimSession', 'New-CimSessionOption', 'Remove-CimSession'
    )
    AliasesToExport   = @()
    FunctionsToExport = @()
}
