@{
    RootModule        = 'BitsTransfer.psm1'
    ModuleVersion     = '2.0.0.0'
    Description       = 'Copies files between the paths of an hvlab node.'
    CmdletsToExport   = 'Start-BitsTransfer'
    AliasesToExport   = @()
    FunctionsToExport = @()
}
