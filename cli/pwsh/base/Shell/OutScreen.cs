namespace Hvlab.Shell;

/// <summary>The end of the pipeline without --json. Each run of similar objects gets a table of its own.</summary>
/// <remarks>Out-Default alone lays out everything by the first object, and hides the properties that it lacks.</remarks>
[Cmdlet(VerbsData.Out, "Screen")]
public sealed class OutScreenCommand : PSCmdlet, IDisposable
{
    SteppablePipeline formatter;
    string shape;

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
        if (next != shape) Flush();
        if (formatter == null)
        {
            formatter = ScriptBlock.Create("Microsoft.PowerShell.Core\\Out-Default").GetSteppablePipeline();
            formatter.Begin(expectInput: true);
            shape = next;
        }
        formatter.Process(InputObject);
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
