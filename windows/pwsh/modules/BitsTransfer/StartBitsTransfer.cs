#nullable enable
namespace Hvlab.Bits;

[Cmdlet(VerbsLifecycle.Start, "BitsTransfer", SupportsShouldProcess = true)]
[Help("Copies files between paths, and waits for the copy. hvlab has no BITS jobs, and transfers no URL.",
    Examples = [@"Start-BitsTransfer C:\Temp\template.vhdx C:\ClusterStorage\Volume1\web01.vhdx"])]
public sealed class StartBitsTransferCommand : HvlabCmdlet
{
    /// <summary>The session's own cmdlets know shares and virtual disks. It outputs the error, if any.</summary>
    const string CopyScript = """
        param($source, $destination)
        try {
            $files = @(Get-Item $source -ErrorAction Stop | Where-Object { -not $_.PSIsContainer })
            if (-not $files) { return 'it names no file' }
            if ($files.Count -gt 1 -and -not (Test-Path -LiteralPath $destination -PathType Container)) {
                return 'the destination of several files must be a folder'
            }
            $files | Copy-Item -Destination $destination -ErrorAction Stop -WhatIf:$false -Confirm:$false
        }
        catch { "$_" }
        """;

    [Parameter(Position = 0, Mandatory = true, ValueFromPipelineByPropertyName = true, HelpMessage = "The files.")]
    [SupportsWildcards]
    public string[] Source { get; set; } = [];

    [Parameter(Position = 1, ValueFromPipelineByPropertyName = true, HelpMessage = "A file or folder for each source.")]
    [ValidateNotNullOrEmpty]
    public string[]? Destination { get; set; }

    [Parameter(HelpMessage = "Has no effect.")]
    public string? DisplayName { get; set; }

    [Parameter(HelpMessage = "Has no effect.")]
    public string? Description { get; set; }

    [Parameter(HelpMessage = "Has no effect."), ValidateSet("Foreground", "High", "Normal", "Low")]
    public string? Priority { get; set; }

    [Parameter(HelpMessage = "Has no effect."), ValidateSet("Download", "Upload", "UploadReply")]
    public string? TransferType { get; set; }

    protected override void Process()
    {
        var destinations = Destination ?? Array.ConvertAll(Source, _ => ".");
        if (Source.Concat(destinations).Any(path => path.Contains("://")))
        {
            var message = "Start-BitsTransfer copies only between paths in hvlab: for a URL, replace it with a stub";
            throw new HvlabException("not-supported", message, ErrorCategory.NotImplemented) { IsLabLimit = true };
        }
        if (destinations.Length != Source.Length)
        {
            var message = $"there are {Source.Length} sources: give as many destinations, not {destinations.Length}";
            throw new HvlabException("bad-request", message, ErrorCategory.InvalidArgument);
        }
        foreach (var (source, destination) in Source.Zip(destinations))
        {
            if (!ShouldProcess(source, $"Copy to {destination}")) continue;
            var errors = ScriptBlock.Create(CopyScript).Invoke(source, destination);
            if (errors is [var error, ..])
                throw new HvlabException("copy-failed", $"cannot copy {source}: {error}", target: source);
        }
    }
}
