# Loads the base assembly into a pwsh that hvlab did not start, and installs the Windows surround.
$ErrorActionPreference = 'Stop'
if ($PSVersionTable.PSVersion -lt '7.4') {
    throw "hvlab's modules cannot run in PowerShell $($PSVersionTable.PSVersion): use 7.5 or 7.6"
}

$sources = [Collections.Generic.SortedSet[string]][IO.Directory]::GetFiles($PSScriptRoot, '*.cs', 'AllDirectories')
$text = "$($PSVersionTable.PSVersion)" + -join $(foreach ($file in $sources) { [IO.File]::ReadAllText($file) })
$hash = [Convert]::ToHexString([Security.Cryptography.SHA256]::HashData([Text.Encoding]::UTF8.GetBytes($text)))
$cache = if ($env:XDG_CACHE_HOME) { $env:XDG_CACHE_HOME } else { "$HOME/.cache" }
$assembly = "$cache/hvlab/modules/Hvlab-$($hash.Substring(0, 16))/Hvlab.dll"
if (-not [IO.File]::Exists($assembly)) { & "$PSScriptRoot/Compile.ps1" $PSScriptRoot $assembly }
$null = [Reflection.Assembly]::LoadFrom($assembly)
[Hvlab.Windows.Surround]::InstallInRunningSession($PSScriptRoot, $ExecutionContext)
