# Returns the path of the assembly of the module in the folder $Module, compiling it if needed.
param([string]$Module)
$ErrorActionPreference = 'Stop'

if (-not ('Hvlab.Modules' -as [type])) { & "$PSScriptRoot/LoadBase.ps1" }
$assembly = [Hvlab.Modules]::AssemblyPath($Module)
if (-not [IO.File]::Exists($assembly)) {
    & "$PSScriptRoot/Compile.ps1" $Module $assembly ([Hvlab.Modules].Assembly.Location)
}
[Hvlab.Modules]::Prepare($assembly, $ExecutionContext)
