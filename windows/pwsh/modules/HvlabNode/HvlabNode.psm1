Import-Module (& "$PSScriptRoot/../../base/Load.ps1" $PSScriptRoot)

# Scripts for Windows Server 2008 R2 call this first. Modules now load on first use, as they have since PowerShell 3.
function ImportSystemModules { }

# `ping` with Windows' options, for the lab's nodes and guests. For any other host it is this machine's program.
function Invoke-Ping {
    $words = -split ("$args" -replace '(?<!\S)[-/]([nlwic] +\d+|[46af])(?!\S)')
    $probe = $words -notmatch '^[-/]' | ForEach-Object { [Hvlab.Windows.Probe]::OfNodeOrGuest($_) } | Where-Object IsInLab | Select-Object -First 1
    if (-not $probe) {
        [Hvlab.Gaps]::Record('Missing', 'ping', "ping $args names no host of the lab, so it runs the Linux program.")
        return & (Get-Command ping -CommandType Application -TotalCount 1 -ErrorAction Stop) @args
    }
    if ($words.Count -gt 1) {
        [Hvlab.ProgramGaps]::RecordUnsupported("ping $args")
        $global:LASTEXITCODE = 1
        return "ping $args is not supported by hvlab: use one host, with -n, -w, -l, -i, -4, -a or -f."
    }
    $count = "$args" -match '(?<!\S)[-/][nc] +(\d+)' ? [int]$Matches[1] : 4
    $received = $probe.Problem() ? 0 : $count
    '', "Pinging $($probe.Name) with 32 bytes of data:"
    foreach ($number in 1..$count) {
        if ($number -gt 1) { Start-Sleep 1 } # scripts use ping to wait
        $received ? "Reply from $($probe.Address): bytes=32 time<1ms TTL=128" : 'Request timed out.'
    }
    '', "Ping statistics for $($probe.Address ?? $probe.Name):"
    "    Packets: Sent = $count, Received = $received, Lost = $($count - $received) ($($received ? 0 : 100)% loss),"
    $global:LASTEXITCODE = $received ? 0 : 1
}

# A strict lab needs it to allow Basic and unencrypted messages.
function winrm { [Hvlab.Windows.WinRmProgram]::Run([string[]]$args) }
