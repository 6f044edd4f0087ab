# Compiles the C# files below $Source into the assembly $Output, whose folder must not exist yet.
# The folder appears atomically, so several processes may compile the same sources at once.
# A module, whose $Reference is the base, also gets the declarations of the catalogue: those of $StrictRelease, or the lenient ones.
# With -Strict, warnings are errors. CS1701 only says that a library was built for an older .NET.
param([string]$Source, [string]$Output, [string[]]$Reference = @(), [string]$StrictRelease, [switch]$Strict)
$ErrorActionPreference = 'Stop'
$WhatIfPreference = $false

$folder = [IO.Path]::GetDirectoryName($Output)
$draft = [IO.Directory]::CreateDirectory("$folder.$([Guid]::NewGuid().ToString('N'))").FullName
try {
    $files = [Collections.Generic.SortedSet[string]][IO.Directory]::GetFiles($Source, '*.cs', 'AllDirectories')
    $null = $files.Add([IO.Path]::Combine($PSScriptRoot, 'Usings.cs'))
    if ($Reference) {
        $null = [Reflection.Assembly]::LoadFrom($Reference[0])
        $env:HVLAB_CATALOGUE ??= "$PSScriptRoot/../catalogue"
        [IO.File]::WriteAllText("$draft/Declarations.cs", [Hvlab.ModuleSource]::Of([IO.Path]::GetFileName($Source), $StrictRelease))
        $null = $files.Add("$draft/Declarations.cs")
    }
    $references = [IO.Directory]::GetFiles("$PSHOME/ref", '*.dll') + $Reference +
        [psobject].Assembly.Location + "$PSHOME/Newtonsoft.Json.dll" + "$PSHOME/Microsoft.PowerShell.Commands.Management.dll"
    $assembly = [IO.Path]::Combine($draft, [IO.Path]::GetFileName($Output))
    $warnings = if ($Strict) { '-warn:8', '-warnaserror', '-nowarn:1701' } else { '-warn:0' }
    try {
        # C# 12 is the newest language that every accepted PowerShell compiles.
        Microsoft.PowerShell.Utility\Add-Type -LiteralPath @($files) -OutputAssembly $assembly `
            -ReferencedAssemblies $references -CompilerOptions (@('-optimize', '-langversion:12') + $warnings) `
            -ErrorAction SilentlyContinue -ErrorVariable problems
    }
    catch { if (-not $problems) { throw } }  # its own message does not say what is wrong
    if ($problems) { throw ($problems -join "`n") }
    try { [IO.Directory]::Move($draft, $folder) }
    catch { if (-not [IO.File]::Exists($Output)) { throw } }
}
finally {
    if ([IO.Directory]::Exists($draft)) { [IO.Directory]::Delete($draft, $true) }
}
