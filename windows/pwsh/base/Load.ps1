# Returns the path of the assembly of the module in the folder $Module, compiling it if needed.
param([string]$Module)
$ErrorActionPreference = 'Stop'

if (-not ('Hvlab.Modules' -as [type])) { & "$PSScriptRoot/LoadBase.ps1" }
[Hvlab.Modules]::Prepare($Module, "$PSScriptRoot/Compile.ps1", $ExecutionContext)
