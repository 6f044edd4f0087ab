# Compiles the base assembly for cli/pwsh/io/launch.py, and prints $PSHOME.
param([string]$Output)

try {
    if ($PSVersionTable.PSVersion -lt '7.4') { throw "it is version $($PSVersionTable.PSVersion)" }
    & "$PSScriptRoot/Compile.ps1" $PSScriptRoot $Output
}
catch {
    [Console]::Error.WriteLine($_)
    exit 1
}
$PSHOME
