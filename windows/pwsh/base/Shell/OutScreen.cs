namespace Hvlab.Shell;

/// <summary>The end of the pipeline without --json. Each run of similar objects gets a table of its own.</summary>
/// <remarks>Out-Default alone lays out everything by the first object, and hides the properties that it lacks.</remarks>
[Cmdlet(VerbsData.Out, "Screen")]
public sealed class OutScreenCommand : PSCmdlet, IDisposable
{
    SteppablePipeline formatter;
    string shape;
    long beganAtMs;
    (int Name, int State) widest;

    /// <summary>PowerShell fixes the widths of a table's columns after 300 ms, and then cuts longer values.</summary>
    const long WidthsFixedAfterMs = 250;

    [Parameter(ValueFromPipeline = true)]
    public PSObject InputObject { get; set; }

    protected override void ProcessRecord()
    {
        if (InputObject == null) return;
        if (InputObject.BaseObject is string text)
        {
            Flush();
            Host.UI.WriteLine(text);
            return;
        }
        var next = Shape(InputObject);
        var widths = Widths(InputObject);
        var wouldBeCut = Environment.TickCount64 - beganAtMs > WidthsFixedAfterMs && (widths.Name > widest.Name || widths.State > widest.State);
        if (next != shape || wouldBeCut) Flush();
        if (formatter == null)
        {
            formatter = ScriptBlock.Create("Microsoft.PowerShell.Core\\Out-Default").GetSteppablePipeline();
            formatter.Begin(expectInput: true);
            (shape, widest, beganAtMs) = (next, widths, long.MaxValue);
        }
        widest = (Math.Max(widest.Name, widths.Name), Math.Max(widest.State, widths.State));
        formatter.Process(InputObject);
        beganAtMs = Math.Min(beganAtMs, Environment.TickCount64);
    }

    /// <summary>The lengths of the name and the state of a cluster object or VM.</summary>
    static (int Name, int State) Widths(PSObject value)
    {
        if (value.BaseObject.GetType().Namespace is not ("Microsoft.FailoverClusters.PowerShell" or "Microsoft.HyperV.PowerShell")) return (0, 0);
        int Length(string name)
        {
            try { return value.Properties[name]?.Value?.ToString().Length ?? 0; }
            catch (GetValueException) { return 0; }
        }
        return (Length("Name"), Length("State"));
    }

    static string Shape(PSObject value) => value.BaseObject switch
    {
        PSCustomObject => value.TypeNames.FirstOrDefault() + string.Join(',', value.Properties.Select(property => property.Name)),
        System.IO.FileSystemInfo => "file",
        var plain when JsonOutput.IsLayout(plain) => "layout",
        _ => value.TypeNames.FirstOrDefault(),
    };

    protected override void EndProcessing() => Flush();

    void Flush()
    {
        using var finished = formatter;
        formatter = null;
        finished?.End();
    }

    /// <summary>Show the rows that the formatter still holds when `exit` or an error ends the script.</summary>
    public void Dispose()
    {
        try { Flush(); }
        catch (RuntimeException) { } // Ctrl-C
    }
}
