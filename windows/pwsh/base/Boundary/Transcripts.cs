#nullable enable
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Runs PowerShell's sealed cmdlet of the same name, and shows its message with a path on C:.</summary>
public abstract class TranscriptCommand : PSCmdlet
{
    internal static Type? Replacing(string? name) => name switch
    {
        "Start-Transcript" => typeof(StartTranscriptCommand),
        "Stop-Transcript" => typeof(StopTranscriptCommand),
        _ => null,
    };

    protected override void BeginProcessing()
    {
        var name = $"Microsoft.PowerShell.Commands.{GetType().Name}, Microsoft.PowerShell.ConsoleHost";
        var command = new CmdletInfo(MyInvocation.MyCommand.Name, Type.GetType(name, throwOnError: true));
        var arguments = new Dictionary<string, object>(MyInvocation.BoundParameters);
        foreach (var common in CommonParameters) arguments.Remove(common);
        var call = "param($command, $arguments) & $command @arguments -ErrorAction Stop";
        try
        {
            foreach (var message in InvokeCommand.InvokeScript(call, command, arguments)) WriteObject(Show(message));
        }
        catch (RuntimeException error)
        {
            ThrowTerminatingError(error.ErrorRecord);
        }
    }

    static PSObject Show(PSObject message)
    {
        var shown = new PSObject(Regex.Replace($"{message}", "(?<= )/.*", path => Boundary.Show(path.Value)));
        if (message.Properties["Path"]?.Value is string file)
            shown.Properties.Add(new PSNoteProperty("Path", Boundary.Show(file)));
        return shown;
    }
}

[Cmdlet(VerbsLifecycle.Start, "Transcript", SupportsShouldProcess = true, DefaultParameterSetName = "ByPath")]
public sealed class StartTranscriptCommand : TranscriptCommand
{
    [Parameter(Position = 0, ParameterSetName = "ByPath"), ValidateNotNullOrEmpty]
    public string? Path { get; set; }

    [Parameter(Position = 0, ParameterSetName = "ByLiteralPath"), Alias("PSPath", "LP"), ValidateNotNullOrEmpty]
    public string? LiteralPath { get; set; }

    [Parameter(Position = 0, ParameterSetName = "ByOutputDirectory"), ValidateNotNullOrEmpty]
    public string? OutputDirectory { get; set; }

    [Parameter] public SwitchParameter Append { get; set; }
    [Parameter] public SwitchParameter Force { get; set; }
    [Parameter, Alias("NoOverwrite")] public SwitchParameter NoClobber { get; set; }
    [Parameter] public SwitchParameter IncludeInvocationHeader { get; set; }
    [Parameter] public SwitchParameter UseMinimalHeader { get; set; }
}

[Cmdlet(VerbsLifecycle.Stop, "Transcript", SupportsShouldProcess = true)]
public sealed class StopTranscriptCommand : TranscriptCommand;
