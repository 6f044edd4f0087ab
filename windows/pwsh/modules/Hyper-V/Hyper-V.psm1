Import-Module (& "$PSScriptRoot/../../base/Load.ps1" $PSScriptRoot)
