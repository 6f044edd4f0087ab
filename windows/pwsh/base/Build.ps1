# Compiles the base assembly and then the modules, side by side, for windows/pwsh/io/build.py.
# It prints "compiled NAME" for each, and at the end $PSHOME. One process does it all, because the compiler is slow to start.
param([string]$Output)

try {
    if ($PSVersionTable.PSVersion -lt '7.4') { throw "it is version $($PSVersionTable.PSVersion)" }
    if (-not [IO.File]::Exists($Output)) { & "$PSScriptRoot/Compile.ps1" $PSScriptRoot $Output }
}
catch {
    [Console]::Error.WriteLine($_)
    exit 1
}
'compiled Hvlab'

$null = [Reflection.Assembly]::LoadFrom($Output)
$compiler = "$PSScriptRoot/Compile.ps1"
$modules = [IO.Directory]::GetDirectories([IO.Path]::GetFullPath("$PSScriptRoot/../modules"))
$modules | ForEach-Object -ThrottleLimit $modules.Count -Parallel {
    $name = [IO.Path]::GetFileName($_)
    try {
        $null = [Hvlab.Modules]::Compile($_, $using:compiler)
        "compiled $name"
    }
    catch { [Console]::Error.WriteLine("${name}: $_") }  # its import tries again, and reports the error
}
$PSHOME
