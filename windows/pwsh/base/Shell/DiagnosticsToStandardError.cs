using System.Collections.ObjectModel;
using System.Management.Automation.Host;
using System.Reflection;
using System.Security;

namespace Hvlab.Shell;

/// <summary>pwsh's own console, except that warnings, verbose and debug messages stay out of the output that a program reads.</summary>
sealed class DiagnosticsToStandardError(PSHostUserInterface console) : PSHostUserInterface
{
    public static void Install(PSHost host)
    {
        if (host?.Name != "ConsoleHost" || !Console.IsOutputRedirected) return;
        var field = host.UI.GetType().GetField("_externalUI", BindingFlags.NonPublic | BindingFlags.Instance);
        if (field?.GetValue(host.UI) is PSHostUserInterface inner and not DiagnosticsToStandardError)
            field.SetValue(host.UI, new DiagnosticsToStandardError(inner));
    }

    public override void WriteWarningLine(string message) => Console.Error.WriteLine($"WARNING: {message}");
    public override void WriteVerboseLine(string message) => Console.Error.WriteLine($"VERBOSE: {message}");
    public override void WriteDebugLine(string message) => Console.Error.WriteLine($"DEBUG: {message}");

    public override PSHostRawUserInterface RawUI => console.RawUI;
    public override bool SupportsVirtualTerminal => console.SupportsVirtualTerminal;
    public override string ReadLine() => console.ReadLine();
    public override SecureString ReadLineAsSecureString() => console.ReadLineAsSecureString();
    public override void Write(string value) => console.Write(value);
    public override void Write(ConsoleColor foreground, ConsoleColor background, string value) => console.Write(foreground, background, value);
    public override void WriteLine() => console.WriteLine();
    public override void WriteLine(string value) => console.WriteLine(value);
    public override void WriteErrorLine(string value) => console.WriteErrorLine(value);
    public override void WriteInformation(InformationRecord record) => console.WriteInformation(record);
    public override void WriteProgress(long sourceId, ProgressRecord record) => console.WriteProgress(sourceId, record);

    public override Dictionary<string, PSObject> Prompt(string caption, string message, Collection<FieldDescription> fields) =>
        console.Prompt(caption, message, fields);

    public override int PromptForChoice(string caption, string message, Collection<ChoiceDescription> choices, int defaultChoice) =>
        console.PromptForChoice(caption, message, choices, defaultChoice);

    public override PSCredential PromptForCredential(string caption, string message, string user, string target) =>
        console.PromptForCredential(caption, message, user, target);

    public override PSCredential PromptForCredential(string caption, string message, string user, string target,
        PSCredentialTypes types, PSCredentialUIOptions options) => console.PromptForCredential(caption, message, user, target, types, options);
}
