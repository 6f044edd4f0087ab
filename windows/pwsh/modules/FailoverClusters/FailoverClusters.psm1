Import-Module (& "$PSScriptRoot/../../base/Load.ps1" $PSScriptRoot)

if ([Hvlab.Personality]::IsStrict -and [Hvlab.Personality]::IsAtLeast('2012')) {
    $tables = "$PSScriptRoot/FailoverClusters.Strict.Format.ps1xml"
    Update-FormatData -PrependPath $tables -WhatIf:$false -Confirm:$false -Verbose:$false
}
