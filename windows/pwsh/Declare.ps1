# Writes the C# that the catalogue generates for each module into the folder $Output, for Hvlab.csproj.
param([Parameter(Mandatory)][string]$Output)
$ErrorActionPreference = 'Stop'

$base = "$Output/base"
if (Test-Path -LiteralPath $base) { Remove-Item -LiteralPath $base -Recurse }
& "$PSScriptRoot/base/Compile.ps1" "$PSScriptRoot/base" "$base/Hvlab.dll"
$null = [Reflection.Assembly]::LoadFrom("$base/Hvlab.dll")
$env:HVLAB_CATALOGUE = "$PSScriptRoot/catalogue"
foreach ($module in Get-ChildItem -LiteralPath "$PSScriptRoot/modules" -Directory -Name) {
    [IO.File]::WriteAllText("$Output/$module.cs", [Hvlab.ModuleSource]::Of($module, ''))
}
