@{
    RootModule        = 'CimCmdlets.psm1'
    ModuleVersion     = '1.0.0.0'
    Description       = "CIM and WMI queries of hvlab's nodes and clusters."
    CmdletsToExport   = 'Get-CimInstance', 'Get-WmiObject', 'Invoke-CimMethod', 'New-CimSession', 'Remove-CimSession'
    AliasesToExport   = @()
    FunctionsToExport = @()
}
