Import-Module (& "$PSScriptRoot/../../base/Load.ps1" $PSScriptRoot)

# Scripts for Windows Server 2008 R2 call this first. Modules now load on first use, as they have since PowerShell 3.
function ImportSystemModules { }
