@{
    RootModule        = 'ServerManager.psm1'
    ModuleVersion     = '2.0.0.0'
    Description       = "The roles and features of an hvlab node."
    CmdletsToExport   = 'Get-WindowsFeature', 'Install-WindowsFeature', 'Uninstall-WindowsFeature'
    AliasesToExport   = 'Add-WindowsFeature', 'Remove-WindowsFeature'
    FunctionsToExport = @()
    FormatsToProcess  = 'ServerManager.Format.ps1xml'
}
