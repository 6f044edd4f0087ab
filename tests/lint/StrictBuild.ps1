# Compiles a copy of the base assembly's folder, and then those of modules, with warnings as errors.
# One process does it all, because the compiler is slow to start.
$ErrorActionPreference = 'Stop'
$base, $modules = $args
$compiler = "$PSScriptRoot/../../windows/pwsh/base/Compile.ps1"
$baseAssembly = "$base.out/Hvlab.dll"

& $compiler -Strict -Source $base -Output $baseAssembly
foreach ($module in $modules) {
    $name = Split-Path -Leaf $module
    & $compiler -Strict -Source $module -Output "$module.out/$name.dll" -Reference $baseAssembly
}
